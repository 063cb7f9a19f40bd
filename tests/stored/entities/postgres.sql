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
CREATE FUNCTION public.chinwag_new_token() RETURNS trigger
    LANGUAGE plpgsql
    AS $$BEGIN new.token = (random() * 9e18)::bigint; RETURN new; END$$;
SET default_tablespace = '';
SET default_table_access_method = heap;
CREATE TABLE public.chinwag_entities (
    kind text NOT NULL COLLATE pg_catalog."C",
    key text NOT NULL COLLATE pg_catalog."C",
    token bigint NOT NULL,
    state json,
    calls text DEFAULT '{}'::text NOT NULL,
    outbox text,
    alarm bigint,
    due bigint,
    expires bigint,
    former_token bigint
)
WITH (fillfactor='70');
CREATE TABLE public.chinwag_store (
    version integer NOT NULL,
    id bigint NOT NULL
);
INSERT INTO public.chinwag_entities VALUES ('account', 'ada', -2159330623937001978, '{"balance":5,"deposits":[5],"alarms":0,"rate":0.0}', '{"horizon":0,"senders":[{"sender":4384029162341879212,"floor":1798349452142265,"at":1798349452140,"answers":[[1798349452142265,"{\"Ok\":5}"]]}],"ids":[{"id":"pay","method":"perform","at":1798349452140,"deadline":1798349457139,"answer":"{\"Ok\":5}"}]}', NULL, NULL, NULL, NULL, NULL);
INSERT INTO public.chinwag_entities VALUES ('account', 'bob', 6830494310358635272, NULL, '{"horizon":0,"senders":[{"sender":4384029162341879212,"floor":1798349452146029,"at":1798349452143,"answers":[[1798349452146029,"{\"Ok\":0}"]]}]}', '[{"id":"ca85db964b7a2cd2","kind":"account","key":"cleo","method":"perform","body":"[{\"Sleep\":500},{\"Deposit\":3}]"}]', 1798349453143, 1798349453143, NULL, NULL);
INSERT INTO public.chinwag_store VALUES (1, 6973821564698321920);
ALTER TABLE ONLY public.chinwag_entities
    ADD CONSTRAINT chinwag_entities_pkey PRIMARY KEY (kind, key);
CREATE INDEX chinwag_entities_due ON public.chinwag_entities USING btree (kind, due, key) WHERE (due IS NOT NULL);
CREATE INDEX chinwag_entities_expires ON public.chinwag_entities USING btree (kind, expires) WHERE (expires IS NOT NULL);
CREATE TRIGGER chinwag_entities_edited BEFORE UPDATE ON public.chinwag_entities FOR EACH ROW WHEN ((new.token = old.token)) EXECUTE FUNCTION public.chinwag_new_token();
