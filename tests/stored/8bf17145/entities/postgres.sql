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
INSERT INTO public.chinwag_calls VALUES ('account', 'ada', 1798845011419000, '{"id":{"id":"pay","method":"perform","at":1798845011419,"deadline":1798845016418,"answer":"{\"Ok\":5}"}}');
INSERT INTO public.chinwag_entities VALUES ('account', 'ada', -1861321683596270838, '{"balance":5,"deposits":[5],"alarms":0,"rate":0.0}', '{"senders":[{"sender":17135872948512543090,"floor":1798845011417762,"at":1798845011419,"answers":[[1798845011417762,"{\"Ok\":5}"]]}],"entries":1798845011419000}', NULL, NULL, NULL, NULL);
INSERT INTO public.chinwag_entities VALUES ('account', 'eve', 8052753448732345152, '{"balance":7,"deposits":[7],"alarms":0,"rate":0.0}', '{"senders":[],"watermarks":{"horizon":0,"senders":{"all/account/dan":{"14628306662877073448":1798845011430000}}}}', NULL, NULL, NULL, NULL);
INSERT INTO public.chinwag_entities VALUES ('account', 'dan', 8566661140296716761, NULL, '{"senders":[{"sender":17135872948512543090,"floor":1798845011431291,"at":1798845011430,"answers":[[1798845011431291,"{\"Ok\":0}"]]}]}', NULL, NULL, NULL, 1798931411441);
INSERT INTO public.chinwag_entities VALUES ('account', 'fay', -8471587807506904085, '{"balance":0,"deposits":[0],"alarms":0,"rate":0.0}', '{"senders":[{"sender":17135872948512543090,"floor":1798845011466820,"at":1798845011466,"answers":[[1798845011466820,"{\"Ok\":0}"]]}]}', '[{"id":"cb022f67e2449028.6640a3dea1710/later","firstNumber":[14628306662877073448,1798845011466000],"kind":"account","key":"eve","method":"perform","body":"[{\"Deposit\":2}]","delayedUntil":1798845012474,"due":0}]', NULL, 1798845012474, NULL);
INSERT INTO public.chinwag_entities VALUES ('account', 'bob', -4907975985703042626, NULL, '{"senders":[{"sender":17135872948512543090,"floor":1798845011475268,"at":1798845011474,"answers":[[1798845011475268,"{\"Ok\":0}"]]}]}', '[{"number":[14628306662877073448,1798845011474000],"kind":"account","key":"cleo","method":"perform","body":"[{\"Sleep\":500},{\"Deposit\":3}]","due":1798845013474}]', 1798845012483, 1798845012483, NULL);
INSERT INTO public.chinwag_store VALUES (2, 5375007642354010112);
ALTER TABLE ONLY public.chinwag_calls
    ADD CONSTRAINT chinwag_calls_pkey PRIMARY KEY (kind, key, place);
ALTER TABLE ONLY public.chinwag_entities
    ADD CONSTRAINT chinwag_entities_pkey PRIMARY KEY (kind, key);
CREATE INDEX chinwag_entities_due ON public.chinwag_entities USING btree (kind, due, key) WHERE (due IS NOT NULL);
CREATE INDEX chinwag_entities_expires ON public.chinwag_entities USING btree (kind, expires) WHERE (expires IS NOT NULL);
CREATE TRIGGER chinwag_entities_deleted AFTER DELETE ON public.chinwag_entities FOR EACH ROW EXECUTE FUNCTION public.chinwag_deleted();
CREATE TRIGGER chinwag_entities_edited BEFORE UPDATE ON public.chinwag_entities FOR EACH ROW WHEN (((new.token = old.token) OR starts_with(new.calls, '{"horizon"'::text))) EXECUTE FUNCTION public.chinwag_edited();
CREATE TRIGGER chinwag_entities_imported BEFORE INSERT ON public.chinwag_entities FOR EACH ROW WHEN ((((new.due IS NULL) AND ((new.alarm IS NOT NULL) OR (new.outbox IS NOT NULL))) OR starts_with(new.calls, '{"horizon"'::text))) EXECUTE FUNCTION public.chinwag_edited();
