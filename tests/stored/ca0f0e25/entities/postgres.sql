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
INSERT INTO public.chinwag_calls VALUES ('account', 'ada', 1798724668883000, '{"id":{"id":"pay","method":"perform","at":1798724668883,"deadline":1798724673882,"answer":"{\"Ok\":5}"}}');
INSERT INTO public.chinwag_entities VALUES ('account', 'ada', -371999756002561297, '{"balance":5,"deposits":[5],"alarms":0,"rate":0.0}', '{"senders":[{"sender":4877562653293608602,"floor":1798724668883586,"at":1798724668883,"answers":[[1798724668883586,"{\"Ok\":5}"]]}],"entries":1798724668883000}', NULL, NULL, NULL, NULL);
INSERT INTO public.chinwag_entities VALUES ('account', 'eve', -711247301588987619, '{"balance":7,"deposits":[7],"alarms":0,"rate":0.0}', '{"senders":[],"watermarks":{"horizon":0,"senders":{"all/account/dan":{"2519368379722155661":1798724668897000}}}}', NULL, NULL, NULL, NULL);
INSERT INTO public.chinwag_entities VALUES ('account', 'dan', -664808099572745126, NULL, '{"senders":[{"sender":4877562653293608602,"floor":1798724668891160,"at":1798724668897,"answers":[[1798724668891160,"{\"Ok\":0}"]]}]}', NULL, NULL, NULL, 1798811068917);
INSERT INTO public.chinwag_entities VALUES ('account', 'fay', -2529958517377422605, '{"balance":0,"deposits":[0],"alarms":0,"rate":0.0}', '{"senders":[{"sender":4877562653293608602,"floor":1798724668962798,"at":1798724668965,"answers":[[1798724668962798,"{\"Ok\":0}"]]}]}', '[{"id":"22f6983173b0c68d.663ee38f14088/later","firstNumber":[2519368379722155661,1798724668965000],"kind":"account","key":"eve","method":"perform","body":"[{\"Deposit\":2}]","delayedUntil":1798724669969,"due":0}]', NULL, 1798724669969, NULL);
INSERT INTO public.chinwag_entities VALUES ('account', 'bob', 1901292118727787358, NULL, '{"senders":[{"sender":4877562653293608602,"floor":1798724668970662,"at":1798724668977,"answers":[[1798724668970662,"{\"Ok\":0}"]]}]}', '[{"number":[2519368379722155661,1798724668977000],"kind":"account","key":"cleo","method":"perform","body":"[{\"Sleep\":500},{\"Deposit\":3}]","due":1798724670977}]', 1798724669981, 1798724669981, NULL);
INSERT INTO public.chinwag_store VALUES (2, 1881167140844447488);
ALTER TABLE ONLY public.chinwag_calls
    ADD CONSTRAINT chinwag_calls_pkey PRIMARY KEY (kind, key, place);
ALTER TABLE ONLY public.chinwag_entities
    ADD CONSTRAINT chinwag_entities_pkey PRIMARY KEY (kind, key);
CREATE INDEX chinwag_entities_due ON public.chinwag_entities USING btree (kind, due, key) WHERE (due IS NOT NULL);
CREATE INDEX chinwag_entities_expires ON public.chinwag_entities USING btree (kind, expires) WHERE (expires IS NOT NULL);
CREATE TRIGGER chinwag_entities_deleted AFTER DELETE ON public.chinwag_entities FOR EACH ROW EXECUTE FUNCTION public.chinwag_deleted();
CREATE TRIGGER chinwag_entities_edited BEFORE UPDATE ON public.chinwag_entities FOR EACH ROW WHEN (((new.token = old.token) OR starts_with(new.calls, '{"horizon"'::text))) EXECUTE FUNCTION public.chinwag_edited();
CREATE TRIGGER chinwag_entities_imported BEFORE INSERT ON public.chinwag_entities FOR EACH ROW WHEN ((((new.due IS NULL) AND ((new.alarm IS NOT NULL) OR (new.outbox IS NOT NULL))) OR starts_with(new.calls, '{"horizon"'::text))) EXECUTE FUNCTION public.chinwag_edited();
