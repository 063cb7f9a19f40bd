-- Upgrades the tables of entities in SQLite from version 1 to 2. Run it in one transaction, once no host of a release that knows only
-- version 1 is left. It changes no row, and can be run again.

-- The ids and the senders that a row remembers.
CREATE TABLE IF NOT EXISTS chinwag_calls (
    kind TEXT NOT NULL, key TEXT NOT NULL, place INTEGER NOT NULL, call TEXT NOT NULL, PRIMARY KEY (kind, key, place)
) WITHOUT ROWID;
CREATE TRIGGER IF NOT EXISTS chinwag_entities_deleted AFTER DELETE ON chinwag_entities
BEGIN DELETE FROM chinwag_calls WHERE kind = old.kind AND key = old.key; END;

-- A row that somebody edits gets a new token, so that hosts drop their copies. It is due at once if a host has to work out its times.
DROP TRIGGER IF EXISTS chinwag_entities_edited;
CREATE TRIGGER chinwag_entities_edited AFTER UPDATE ON chinwag_entities WHEN new.token = old.token
BEGIN
    UPDATE chinwag_entities SET token = random() WHERE rowid = new.rowid;
    UPDATE chinwag_entities
    SET token = random(), expires = NULL, due = CASE WHEN state IS NULL OR outbox IS NOT NULL THEN 0 ELSE alarm END
    WHERE rowid = new.rowid AND (new.state IS NULL, new.outbox, new.alarm) IS NOT (old.state IS NULL, old.outbox, old.alarm);
END;
CREATE TRIGGER IF NOT EXISTS chinwag_entities_imported AFTER INSERT ON chinwag_entities
WHEN new.due IS NULL AND (new.alarm IS NOT NULL OR new.outbox IS NOT NULL)
BEGIN
    UPDATE chinwag_entities SET due = CASE WHEN outbox IS NOT NULL THEN 0 ELSE alarm END WHERE rowid = new.rowid;
END;

-- A host that knows only version 1 would drop what it does not know of a row. Only such a host begins `calls` with `horizon`.
CREATE TRIGGER IF NOT EXISTS chinwag_entities_outdated_update AFTER UPDATE OF calls ON chinwag_entities
WHEN new.calls GLOB '{"horizon"*' AND new.token <> old.token
BEGIN SELECT RAISE(ABORT, 'the column calls has the form of version 1, and the tables have version 2; upgrade this program, or leave that column out'); END;
CREATE TRIGGER IF NOT EXISTS chinwag_entities_outdated_insert AFTER INSERT ON chinwag_entities WHEN new.calls GLOB '{"horizon"*'
BEGIN SELECT RAISE(ABORT, 'the column calls has the form of version 1, and the tables have version 2; upgrade this program, or leave that column out'); END;

UPDATE chinwag_store SET version = 2 WHERE version = 1;
