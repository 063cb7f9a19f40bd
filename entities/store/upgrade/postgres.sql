-- Upgrades the tables of entities in PostgreSQL from version 1 to 2. Run it as their owner, once no host of a release that knows only
-- version 1 is left. It changes no row, and can be run again.
DO $upgrade$ BEGIN
    PERFORM pg_advisory_xact_lock(hashtext('chinwag_store'));
    IF (SELECT version FROM chinwag_store) <> 1 THEN RETURN; END IF;
    -- Calls wait while this waits for an open transaction, so it rather fails.
    PERFORM set_config('lock_timeout', '2s', true);
    PERFORM set_config('search_path', relnamespace::regnamespace::text, true) FROM pg_class WHERE oid = 'chinwag_entities'::regclass;
    -- A table that is published takes no update without this. Hosts lock the tables in this order, too.
    ALTER TABLE chinwag_store REPLICA IDENTITY FULL;
    DROP TRIGGER IF EXISTS chinwag_entities_edited ON chinwag_entities;
    DROP FUNCTION IF EXISTS chinwag_new_token();

    -- The ids and the senders that a row remembers.
    CREATE TABLE chinwag_calls (kind text COLLATE "C", key text COLLATE "C", place bigint, call text NOT NULL, PRIMARY KEY (kind, key, place));
    EXECUTE (SELECT format('ALTER TABLE chinwag_calls OWNER TO %s', relowner::regrole) FROM pg_class WHERE oid = 'chinwag_entities'::regclass);
    CREATE OR REPLACE FUNCTION chinwag_deleted() RETURNS trigger LANGUAGE plpgsql AS $$ BEGIN
        EXECUTE format('DELETE FROM %I.chinwag_calls WHERE kind = $1 AND key = $2', tg_table_schema) USING old.kind, old.key;
        RETURN NULL;
    END $$;
    CREATE TRIGGER chinwag_entities_deleted AFTER DELETE ON chinwag_entities FOR EACH ROW EXECUTE PROCEDURE chinwag_deleted();

    -- A row that somebody edits gets a new token, so that hosts drop their copies. It is due at once if a host has to work out its times.
    -- A host that knows only version 1 would drop what it does not know of a row. Only such a host begins `calls` with `horizon`.
    CREATE OR REPLACE FUNCTION chinwag_edited() RETURNS trigger LANGUAGE plpgsql AS $$ BEGIN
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
    CREATE TRIGGER chinwag_entities_edited BEFORE UPDATE ON chinwag_entities FOR EACH ROW
        WHEN (new.token = old.token OR starts_with(new.calls, '{"horizon"')) EXECUTE PROCEDURE chinwag_edited();
    CREATE TRIGGER chinwag_entities_imported BEFORE INSERT ON chinwag_entities FOR EACH ROW
        WHEN (new.due IS NULL AND (new.alarm IS NOT NULL OR new.outbox IS NOT NULL) OR starts_with(new.calls, '{"horizon"'))
        EXECUTE PROCEDURE chinwag_edited();

    UPDATE chinwag_store SET version = 2;
END $upgrade$;
