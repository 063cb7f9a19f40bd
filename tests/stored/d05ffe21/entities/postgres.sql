SET statement_timeout = 0;
SET lock_timeout = 0;
SET idle_in_transaction_session_timeout = 0;
SET client_encoding = 'UTF8';
SET standard_conforming_strings = on;
SELECT pg_catalog.set_config('search_path', '', false);
SET check_function_bodies = false;
SET xmloption = content;
SET client_min_messages = warning;
SET row_security = off;
CREATE FUNCTION public.chinwag_deleted() RETURNS trigger
    LANGUAGE plpgsql
    AS $_$ BEGIN
        EXECUTE format('DELETE FROM %I.chinwag_calls WHERE kind = $1 AND key = $2', tg_table_schema) USING old.kind, old.key;
        RETURN NULL;
    END $_$;
CREATE FUNCTION public.chinwag_edited() RETURNS trigger
    LANGUAGE plpgsql
    AS $$ BEGIN
        IF new.token IS DISTINCT FROM old.token AND starts_with(new.calls, '{"horizon"') THEN
            RAISE 'the column calls has the form of version 1, and the tables have version 2; upgrade this program, or leave that column out';
        END IF;
        new.token := random() * 9e18;
        IF (new.state IS NULL, new.outbox, new.alarm) IS DISTINCT FROM (old.state IS NULL, old.outbox, old.alarm) THEN
            new.expires := NULL;
            new.due := CASE WHEN new.state IS NULL OR new.outbox IS NOT NULL THEN 0 ELSE new.alarm END;
        END IF;
        RETURN new;
    END $$;
SET default_tablespace = '';
SET default_table_access_method = heap;
CREATE TABLE public.chinwag_calls (
    kind text NOT NULL COLLATE pg_catalog."C",
    key text NOT NULL COLLATE pg_catalog."C",
    place bigint NOT NULL,
    call text NOT NULL
);
CREATE TABLE public.chinwag_entities (
    kind text NOT NULL COLLATE pg_catalog."C",
    key text NOT NULL COLLATE pg_catalog."C",
    token bigint DEFAULT (random() * ('9000000000000000000'::numeric)::double precision) NOT NULL,
    state json,
    calls text DEFAULT '{}'::text NOT NULL,
    outbox text,
    alarm bigint,
    due bigint,
    expires bigint
)
WITH (fillfactor='70');
CREATE TABLE public.chinwag_store (
    version integer NOT NULL,
    id bigint NOT NULL
);
ALTER TABLE ONLY public.chinwag_store REPLICA IDENTITY FULL;
INSERT INTO public.chinwag_calls VALUES ('account', 'ada', 1799417658820000, '{"id":{"id":"pay","method":"perform","at":1799417658820,"deadline":1799417663819,"answer":"{\"Ok\":5}"}}');
INSERT INTO public.chinwag_entities VALUES ('account', 'ada', 472142917458456235, '{"balance":5,"deposits":[5],"alarms":0,"rate":0.0}', '{"senders":[{"sender":4601553640817783804,"floor":1799417658817273,"at":1799417658820,"answers":[[1799417658817273,"{\"Ok\":5}"]]}],"entries":1799417658820000}', NULL, NULL, NULL, NULL);
INSERT INTO public.chinwag_entities VALUES ('account', 'eve', 2361238942206484528, '{"balance":7,"deposits":[7],"alarms":0,"rate":0.0}', '{"senders":[],"watermarks":{"horizon":0,"senders":{"all/account/dan":{"455938988161548778":1799417658839000}}}}', NULL, NULL, NULL, NULL);
INSERT INTO public.chinwag_entities VALUES ('account', 'dan', 4128121995332023271, NULL, '{"senders":[{"sender":4601553640817783804,"floor":1799417658842386,"at":1799417658839,"answers":[[1799417658842386,"{\"Ok\":0}"]]}]}', NULL, NULL, NULL, 1799504058859);
INSERT INTO public.chinwag_entities VALUES ('account', 'fay', 5538011794094565763, '{"balance":0,"deposits":[0],"alarms":0,"rate":0.0}', '{"senders":[{"sender":4601553640817783804,"floor":1799417658892707,"at":1799417658893,"answers":[[1799417658892707,"{\"Ok\":0}"]]}]}', '[{"id":"653d218149ec1ea.6648f925c62c8/later","firstNumber":[455938988161548778,1799417658893000],"kind":"account","key":"eve","method":"perform","body":"[{\"Deposit\":2}]","delayedUntil":1799417659902,"due":0}]', NULL, 1799417659902, NULL);
INSERT INTO public.chinwag_entities VALUES ('account', 'bob', 2143090369644760272, NULL, '{"senders":[{"sender":4601553640817783804,"floor":1799417658906272,"at":1799417658904,"answers":[[1799417658906272,"{\"Ok\":0}"]]}]}', '[{"number":[455938988161548778,1799417658904000],"kind":"account","key":"cleo","method":"perform","body":"[{\"Sleep\":500},{\"Deposit\":3}]","due":1799417660904}]', 1799417659913, 1799417659913, NULL);
INSERT INTO public.chinwag_store VALUES (2, 7296188963164465152);
ALTER TABLE ONLY public.chinwag_calls
    ADD CONSTRAINT chinwag_calls_pkey PRIMARY KEY (kind, key, place);
ALTER TABLE ONLY public.chinwag_entities
    ADD CONSTRAINT chinwag_entities_pkey PRIMARY KEY (kind, key);
CREATE INDEX chinwag_entities_due ON public.chinwag_entities USING btree (kind, due, key) WHERE (due IS NOT NULL);
CREATE INDEX chinwag_entities_expires ON public.chinwag_entities USING btree (kind, expires) WHERE (expires IS NOT NULL);
CREATE TRIGGER chinwag_entities_deleted AFTER DELETE ON public.chinwag_entities FOR EACH ROW EXECUTE FUNCTION public.chinwag_deleted();
CREATE TRIGGER chinwag_entities_edited BEFORE UPDATE ON public.chinwag_entities FOR EACH ROW WHEN (((new.token = old.token) OR starts_with(new.calls, '{"horizon"'::text))) EXECUTE FUNCTION public.chinwag_edited();
CREATE TRIGGER chinwag_entities_imported BEFORE INSERT ON public.chinwag_entities FOR EACH ROW WHEN ((((new.due IS NULL) AND ((new.alarm IS NOT NULL) OR (new.outbox IS NOT NULL))) OR starts_with(new.calls, '{"horizon"'::text))) EXECUTE FUNCTION public.chinwag_edited();
