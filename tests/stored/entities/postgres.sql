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
COMMENT ON SCHEMA public IS '';
CREATE FUNCTION public.chinwag_new_token() RETURNS trigger
    LANGUAGE plpgsql
    SET search_path TO '$user', 'public'
    AS $$BEGIN
                UPDATE chinwag_entities SET token = (random() * 9e18)::bigint WHERE kind = new.kind AND key = new.key; RETURN NULL; END$$;
SET default_tablespace = '';
SET default_table_access_method = heap;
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
INSERT INTO public.chinwag_entities VALUES ('account', 'ada', -337045266115810517, '{"balance":5,"deposits":[5],"alarms":0,"rate":0.0}', '{"horizon":0,"senders":[{"sender":12513140562677861856,"floor":1798352064115461,"at":1798352064117,"answers":[[1798352064115461,"{\"Ok\":5}"]]}],"ids":[{"id":"pay","method":"perform","at":1798352064117,"deadline":1798352069116,"answer":"{\"Ok\":5}"}]}', NULL, NULL, NULL, NULL);
INSERT INTO public.chinwag_entities VALUES ('account', 'bob', 6833533531650701797, NULL, '{"horizon":0,"senders":[{"sender":12513140562677861856,"floor":1798352064121296,"at":1798352064121,"answers":[[1798352064121296,"{\"Ok\":0}"]]}]}', '[{"id":"9b2bc7e14465275c","kind":"account","key":"cleo","method":"perform","body":"[{\"Sleep\":500},{\"Deposit\":3}]"}]', 1798352065121, 1798352065121, NULL);
INSERT INTO public.chinwag_store VALUES (1, 989867396620306176);
ALTER TABLE ONLY public.chinwag_entities
    ADD CONSTRAINT chinwag_entities_pkey PRIMARY KEY (kind, key);
CREATE INDEX chinwag_entities_due ON public.chinwag_entities USING btree (kind, due, key) WHERE (due IS NOT NULL);
CREATE INDEX chinwag_entities_expires ON public.chinwag_entities USING btree (kind, expires) WHERE (expires IS NOT NULL);
CREATE TRIGGER chinwag_entities_edited AFTER UPDATE ON public.chinwag_entities FOR EACH ROW WHEN ((new.token = old.token)) EXECUTE FUNCTION public.chinwag_new_token();
REVOKE USAGE ON SCHEMA public FROM PUBLIC;
