-- Format 1: the tables, and a session as its first release stored it. Never change this file.
CREATE TABLE IF NOT EXISTS "public"."tribeline_sessions" (
  id text COLLATE "C" PRIMARY KEY,
  attributes jsonb NOT NULL DEFAULT '{}',
  principal text COLLATE "C" GENERATED ALWAYS AS (attributes->>'~principal') STORED,
  version bigint NOT NULL DEFAULT (extract(epoch FROM clock_timestamp()) * 1000000)::bigint,
  writers text NOT NULL DEFAULT '',
  expires_at timestamptz NOT NULL,
  ended text,
  moved_to text
) WITH (fillfactor = 70, toast_tuple_target = 8160);
CREATE INDEX IF NOT EXISTS "tribeline_sessions_expires_at" ON "public"."tribeline_sessions" (expires_at);
CREATE INDEX IF NOT EXISTS "tribeline_sessions_principal" ON "public"."tribeline_sessions" (principal) WHERE principal IS NOT NULL;
COMMENT ON TABLE "public"."tribeline_sessions" IS 'tribeline sessions, format 1';

-- The servers learn from this table which of their copies are old.
CREATE UNLOGGED TABLE IF NOT EXISTS "public"."tribeline_sessions_changes" (
  xid xid8 NOT NULL DEFAULT pg_current_xact_id(),
  id text,
  version bigint
);
CREATE INDEX IF NOT EXISTS "tribeline_sessions_xid" ON "public"."tribeline_sessions_changes" (xid);

CREATE OR REPLACE FUNCTION "public"."tribeline_sessions_log"() RETURNS trigger
LANGUAGE plpgsql SECURITY DEFINER SET search_path = pg_catalog, pg_temp AS $$
BEGIN
  IF TG_OP = 'UPDATE' THEN
    NEW.version := greatest(OLD.version + 1, (extract(epoch FROM clock_timestamp()) * 1000000)::bigint);
  END IF;
  INSERT INTO "public"."tribeline_sessions_changes" (id, version) VALUES (OLD.id, CASE WHEN NEW.id = OLD.id THEN NEW.version END);
  RETURN NEW;
END
$$;
DROP TRIGGER IF EXISTS changed ON "public"."tribeline_sessions";
CREATE TRIGGER changed BEFORE UPDATE ON "public"."tribeline_sessions" FOR EACH ROW
  WHEN (NEW.writers <> OLD.writers OR NEW.id <> OLD.id OR NEW.ended IS DISTINCT FROM OLD.ended
    OR NEW.expires_at < OLD.expires_at OR NEW.attributes <> OLD.attributes)
  EXECUTE FUNCTION "public"."tribeline_sessions_log"();
DROP TRIGGER IF EXISTS deleted ON "public"."tribeline_sessions";
CREATE TRIGGER deleted AFTER DELETE ON "public"."tribeline_sessions" FOR EACH ROW
  WHEN (OLD.ended IS NULL AND OLD.expires_at > now()) EXECUTE FUNCTION "public"."tribeline_sessions_log"();
DROP TRIGGER IF EXISTS truncated ON "public"."tribeline_sessions";
CREATE TRIGGER truncated AFTER TRUNCATE ON "public"."tribeline_sessions" EXECUTE FUNCTION "public"."tribeline_sessions_log"();

INSERT INTO tribeline_sessions (id, attributes, version, writers, expires_at) VALUES ('golden-ann', E'{"cart": ["1HJAkqN0ZWGiYXQC1v8AAAAA"], "~login": "1798317323880 0 endOldest", "~created": "1798317323878", "~principal": "ann", "~maxInactive": "3153600000", "~~odd\\u00010000name": ["pHRleHQ="]}', 1798317323900514, '3d6a934884e076c1:1798317323886 ', '2136-11-29 20:35:23.897814+00');
