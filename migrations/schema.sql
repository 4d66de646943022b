-- The PostgreSQL schema at revision 0083, for reading. scripts/schema writes this file from migrations/versions/.
-- common/adapters/sql/images/tables.py explains the columns.

CREATE TABLE api_keys (
    name text NOT NULL,
    secret_hash text NOT NULL,
    account text NOT NULL,
    role text NOT NULL,
    created_at timestamp with time zone NOT NULL,
    expires_at timestamp with time zone,
    last_used_on date,
    CONSTRAINT api_keys_pkey PRIMARY KEY (name)
);

CREATE TABLE audit_entries (
    id uuid NOT NULL,
    at timestamp with time zone NOT NULL,
    actor text NOT NULL,
    actor_account text,
    action text NOT NULL,
    account text NOT NULL,
    target text,
    request_id text,
    filename_hash text,
    key_hash text,
    old_key_hash text,
    CONSTRAINT audit_entries_pkey PRIMARY KEY (id)
);

CREATE INDEX audit_by_account ON audit_entries USING btree (account, at, id);

CREATE INDEX audit_by_account_and_actor ON audit_entries USING btree (account, actor, at, id);

CREATE INDEX audit_by_actor ON audit_entries USING btree (actor, at, id);

CREATE INDEX audit_by_actor_account ON audit_entries USING btree (actor_account);

CREATE INDEX audit_by_filename_hash ON audit_entries USING btree (filename_hash, at, id) WHERE filename_hash IS NOT NULL;

CREATE INDEX audit_by_key_hash ON audit_entries USING btree (key_hash, at, id) WHERE key_hash IS NOT NULL;

CREATE INDEX audit_by_old_key_hash ON audit_entries USING btree (old_key_hash, at, id) WHERE old_key_hash IS NOT NULL;

CREATE INDEX audit_by_short_id ON audit_entries USING btree (substr(target, 29), at, id);

CREATE INDEX audit_by_target ON audit_entries USING btree (target, at, id);

CREATE INDEX audit_by_time ON audit_entries USING btree (at, id);

CREATE TABLE backlog_counts (
    id integer NOT NULL,
    job_groups text NOT NULL,
    counted_at timestamp with time zone NOT NULL,
    is_claimed boolean NOT NULL,
    CONSTRAINT backlog_counts_pkey PRIMARY KEY (id)
);

CREATE TABLE chores (
    name text NOT NULL,
    due_at timestamp with time zone NOT NULL,
    CONSTRAINT chores_pkey PRIMARY KEY (name)
);

CREATE TABLE database_id (
    id bigint NOT NULL,
    value text NOT NULL,
    place text,
    CONSTRAINT database_id_pkey PRIMARY KEY (id)
);

CREATE TABLE deletions (
    id uuid NOT NULL,
    due_at timestamp with time zone NOT NULL,
    is_image boolean NOT NULL,
    must_list boolean NOT NULL,
    owner text NOT NULL,
    result_key text,
    original_of uuid,
    CONSTRAINT deletions_pkey PRIMARY KEY (id)
);

CREATE INDEX deletions_due ON deletions USING btree (due_at, id);

CREATE INDEX deletions_original ON deletions USING btree (original_of) WHERE original_of IS NOT NULL;

CREATE INDEX deletions_owner ON deletions USING btree (owner);

CREATE TABLE deliveries (
    webhook_id uuid NOT NULL,
    event_id uuid NOT NULL,
    type text NOT NULL,
    image_id uuid NOT NULL,
    row_id uuid NOT NULL,
    owner text NOT NULL,
    created_at timestamp with time zone NOT NULL,
    status text DEFAULT 'pending'::text NOT NULL,
    attempts integer DEFAULT 0 NOT NULL,
    last_attempt_at timestamp with time zone,
    last_status integer,
    last_error text,
    due_at timestamp with time zone,
    key_digests text,
    CONSTRAINT deliveries_pkey PRIMARY KEY (webhook_id, event_id)
) WITH (autovacuum_analyze_scale_factor=0.001, autovacuum_analyze_threshold=1000);

CREATE INDEX deliveries_age ON deliveries USING btree (created_at);

CREATE INDEX deliveries_due ON deliveries USING btree (webhook_id, due_at) WHERE due_at IS NOT NULL;

CREATE INDEX deliveries_undelivered ON deliveries USING btree (webhook_id, created_at) WHERE due_at IS NOT NULL;

CREATE TABLE erasures (
    account text NOT NULL,
    began_at timestamp with time zone NOT NULL,
    CONSTRAINT erasures_pkey PRIMARY KEY (account)
);

CREATE TABLE events (
    position bigint DEFAULT pg_current_xact_id()::text::bigint NOT NULL,
    id uuid NOT NULL,
    type text NOT NULL,
    image_id uuid NOT NULL,
    row_id uuid NOT NULL,
    owner text NOT NULL,
    created_at timestamp with time zone NOT NULL,
    key_digests text,
    CONSTRAINT events_pkey PRIMARY KEY ("position", id)
) WITH (autovacuum_analyze_scale_factor=0.001, autovacuum_analyze_threshold=1000);

CREATE UNIQUE INDEX events_id ON events USING btree (id);

CREATE INDEX events_invalidations ON events USING btree ("position", id) WHERE type = 'image.invalidated'::text;

CREATE INDEX events_outcomes ON events USING btree ("position", id) WHERE type <> 'image.invalidated'::text;

CREATE INDEX events_owner ON events USING btree (owner, "position", id);

CREATE INDEX events_owner_invalidations ON events USING btree (owner, "position", id) WHERE type = 'image.invalidated'::text;

CREATE INDEX events_owner_outcomes ON events USING btree (owner, "position", id) WHERE type <> 'image.invalidated'::text;

CREATE TABLE fetches (
    key_digest text NOT NULL,
    began_at timestamp with time zone NOT NULL,
    sha256 text NOT NULL,
    CONSTRAINT fetches_pkey PRIMARY KEY (key_digest)
);

CREATE INDEX fetches_age ON fetches USING btree (began_at);

CREATE TABLE hidden_files (
    image_id uuid NOT NULL,
    owner text NOT NULL,
    sha256 text,
    size_bytes bigint,
    key text,
    reason text,
    created_at timestamp with time zone,
    binds_all boolean DEFAULT false NOT NULL,
    is_takedown boolean DEFAULT false NOT NULL,
    CONSTRAINT hidden_files_pkey PRIMARY KEY (image_id)
);

CREATE INDEX hidden_files_by_hash ON hidden_files USING btree (owner, sha256);

CREATE INDEX hidden_files_key ON hidden_files USING btree (key);

CREATE INDEX hidden_files_sha256 ON hidden_files USING btree (sha256);

CREATE INDEX hidden_files_size_bytes ON hidden_files USING btree (size_bytes);

CREATE TABLE holds (
    image_id uuid NOT NULL,
    covered_id uuid NOT NULL,
    CONSTRAINT holds_pkey PRIMARY KEY (image_id, covered_id)
);

CREATE INDEX holds_covered ON holds USING btree (covered_id);

CREATE TABLE idempotency_keys (
    owner text NOT NULL,
    key text NOT NULL,
    fingerprint text NOT NULL,
    image_id uuid NOT NULL,
    created_at timestamp with time zone NOT NULL,
    CONSTRAINT idempotency_keys_pkey PRIMARY KEY (owner, key)
);

CREATE INDEX idempotency_keys_age ON idempotency_keys USING btree (created_at);

CREATE INDEX idempotency_keys_image ON idempotency_keys USING btree (image_id);

CREATE TABLE image_folders (
    owner text COLLATE "C" NOT NULL,
    depth integer NOT NULL,
    folder text COLLATE "C" NOT NULL,
    image_id uuid NOT NULL,
    rest text COLLATE "C" NOT NULL,
    CONSTRAINT image_folders_pkey PRIMARY KEY (owner, depth, folder, image_id) INCLUDE (rest)
);

CREATE INDEX image_folders_keys ON image_folders USING btree (owner, rest, image_id) WHERE depth = 0;

CREATE TABLE image_tags (
    owner text NOT NULL,
    tag text COLLATE "C" NOT NULL,
    image_id uuid NOT NULL,
    CONSTRAINT image_tags_pkey PRIMARY KEY (owner, tag, image_id)
);

CREATE INDEX image_tags_of_all ON image_tags USING btree (tag, image_id);

CREATE TABLE image_texts (
    number integer,
    image_id uuid NOT NULL,
    owner text NOT NULL,
    forms text,
    given text,
    CONSTRAINT image_texts_pkey PRIMARY KEY (image_id)
);

CREATE INDEX image_texts_unknown ON image_texts USING btree (forms) WHERE forms IS NULL;

CREATE INDEX image_trigrams ON image_texts USING gin (forms gin_trgm_ops) WITH (gin_pending_list_limit='512');

CREATE TABLE images (
    id uuid NOT NULL,
    created_at timestamp with time zone NOT NULL,
    updated_at timestamp with time zone NOT NULL,
    size_bytes bigint NOT NULL,
    version integer NOT NULL,
    width integer NOT NULL,
    height integer NOT NULL,
    frames integer,
    pages integer,
    duration_ms integer,
    deleted boolean DEFAULT false NOT NULL,
    is_original_only boolean DEFAULT false NOT NULL,
    by_source boolean DEFAULT false NOT NULL,
    owner text NOT NULL,
    filename text NOT NULL,
    content_type text NOT NULL,
    sha256 text NOT NULL,
    priority text NOT NULL,
    request_id text NOT NULL,
    traceparent text,
    names text,
    tags text,
    metadata_json text,
    focus_x numeric,
    focus_y numeric,
    key text,
    wanted_key text,
    former_key text,
    replaces uuid,
    accepted_at timestamp with time zone,
    trashed_at timestamp with time zone,
    trashed_key text,
    trashed_with uuid,
    placeholder_color text,
    placeholder_thumbhash text,
    placeholder_is_final boolean,
    copy_validator text,
    copy_checked_at timestamp with time zone,
    copy_purged_at timestamp with time zone,
    copy_is_hidden boolean DEFAULT false NOT NULL,
    charged_to text,
    use_score integer,
    public_from timestamp with time zone,
    public_until timestamp with time zone,
    embedded text,
    taken_at text COLLATE "C",
    read_due_at timestamp with time zone,
    followers text,
    may_uncover boolean,
    start_if_public timestamp with time zone,
    private boolean,
    original_deleted_at timestamp with time zone,
    original_restored_at timestamp with time zone,
    hold boolean DEFAULT false NOT NULL,
    retention_from timestamp with time zone,
    retention_skipped_version integer,
    embedded_words text,
    camera text,
    latitude double precision,
    longitude double precision,
    read_thoroughness integer,
    CONSTRAINT images_pkey PRIMARY KEY (id),
    CONSTRAINT images_priority CHECK (priority = ANY (ARRAY['high'::text, 'normal'::text, 'low'::text])),
    CONSTRAINT images_private_never_opens CHECK (private IS NOT TRUE OR public_from IS NOT NULL AND public_from = '9999-01-01 00:00:00+00'::timestamp with time zone),
    CONSTRAINT images_size CHECK (size_bytes > 0 AND width > 0 AND height > 0)
) WITH (autovacuum_analyze_scale_factor=0.001, autovacuum_analyze_threshold=1000, autovacuum_vacuum_scale_factor=0.02);

CREATE INDEX images_charged ON images USING btree (charged_to, use_score, size_bytes DESC) WHERE charged_to IS NOT NULL AND NOT deleted;

CREATE INDEX images_former_key ON images USING btree (former_key, owner, id) WHERE former_key IS NOT NULL AND NOT deleted;

CREATE INDEX images_held ON images USING btree (id) WHERE hold;

CREATE INDEX images_in_trash ON images USING btree (id) WHERE trashed_at IS NOT NULL AND NOT deleted;

CREATE UNIQUE INDEX images_key ON images USING btree (key, owner) WHERE key IS NOT NULL AND NOT deleted;

CREATE INDEX images_not_private ON images USING btree (id, owner) WHERE private IS NOT TRUE AND trashed_at IS NULL AND NOT deleted;

CREATE INDEX images_other_key ON images USING btree (owner, COALESCE(trashed_key, wanted_key, former_key) COLLATE "C") WHERE COALESCE(trashed_key, wanted_key, former_key) IS NOT NULL AND NOT deleted;

CREATE INDEX images_owner ON images USING btree (owner, id);

CREATE INDEX images_owner_held ON images USING btree (owner, id) WHERE hold;

CREATE INDEX images_owner_in_trash ON images USING btree (owner, id) WHERE trashed_at IS NOT NULL AND NOT deleted;

CREATE INDEX images_owner_taken ON images USING btree (owner, taken_at, id) WHERE taken_at IS NOT NULL AND NOT deleted;

CREATE INDEX images_public_from ON images USING btree (id, public_from, owner) WHERE public_from IS NOT NULL AND trashed_at IS NULL AND NOT deleted;

CREATE INDEX images_public_until ON images USING btree (id, public_until, owner) WHERE public_until IS NOT NULL AND trashed_at IS NULL AND NOT deleted;

CREATE INDEX images_read_due ON images USING btree (read_due_at) WHERE read_due_at IS NOT NULL AND NOT deleted;

CREATE INDEX images_replacing ON images USING btree (id) WHERE wanted_key IS NOT NULL AND NOT deleted;

CREATE INDEX images_retention ON images USING btree (retention_from) WHERE retention_from IS NOT NULL AND original_deleted_at IS NULL AND NOT deleted AND (retention_skipped_version IS NULL OR retention_skipped_version <> version);

CREATE INDEX images_sha256 ON images USING btree (sha256, owner, id);

CREATE INDEX images_taken ON images USING btree (taken_at, id) WHERE taken_at IS NOT NULL AND NOT deleted;

CREATE INDEX images_to_purge ON images USING btree (trashed_at) WHERE trashed_at IS NOT NULL AND NOT deleted AND NOT hold;

CREATE INDEX images_trashed ON images USING btree (trashed_at) WHERE trashed_at IS NOT NULL AND NOT deleted;

CREATE INDEX images_trashed_with ON images USING btree (trashed_with) WHERE trashed_with IS NOT NULL AND NOT deleted;

CREATE TABLE issuer_keys (
    address text NOT NULL,
    document text NOT NULL,
    fetched_at timestamp with time zone NOT NULL,
    CONSTRAINT issuer_keys_pkey PRIMARY KEY (address)
);

CREATE TABLE linked_copies (
    image_id uuid NOT NULL,
    CONSTRAINT linked_copies_pkey PRIMARY KEY (image_id)
);

CREATE TABLE names (
    subject text NOT NULL,
    name text NOT NULL,
    folded text COLLATE "C" NOT NULL,
    due_at timestamp with time zone NOT NULL,
    account text,
    CONSTRAINT names_pkey PRIMARY KEY (subject)
);

CREATE INDEX names_by_account ON names USING btree (account);

CREATE INDEX names_by_beginning ON names USING btree (folded, subject);

CREATE INDEX names_by_due_time ON names USING btree (due_at);

CREATE TABLE partly_ended (
    image_id uuid NOT NULL,
    id uuid NOT NULL,
    owner text NOT NULL,
    CONSTRAINT partly_ended_pkey PRIMARY KEY (image_id, id)
);

CREATE INDEX partly_ended_owner ON partly_ended USING btree (owner, image_id);

CREATE TABLE purges (
    key_digest text NOT NULL,
    purged_at timestamp with time zone NOT NULL,
    CONSTRAINT purges_pkey PRIMARY KEY (key_digest)
);

CREATE INDEX purges_age ON purges USING btree (purged_at);

CREATE TABLE quotas (
    account text NOT NULL,
    max_stored_bytes bigint NOT NULL,
    CONSTRAINT quotas_pkey PRIMARY KEY (account)
);

CREATE TABLE recent_erasures (
    name_digest text NOT NULL,
    erased_at timestamp with time zone NOT NULL,
    CONSTRAINT recent_erasures_pkey PRIMARY KEY (name_digest)
);

CREATE TABLE render_calls (
    id uuid NOT NULL,
    account text NOT NULL,
    turn bigint NOT NULL,
    request text NOT NULL,
    reply text,
    leased_until timestamp with time zone,
    expires_at timestamp with time zone NOT NULL,
    tried_by text,
    CONSTRAINT render_calls_pkey PRIMARY KEY (id)
);

CREATE TABLE renditions (
    id uuid NOT NULL,
    image_id uuid NOT NULL,
    created_at timestamp with time zone NOT NULL,
    updated_at timestamp with time zone NOT NULL,
    reserved_bytes bigint NOT NULL,
    cost bigint NOT NULL,
    version integer DEFAULT 1 NOT NULL,
    fence integer DEFAULT 0 NOT NULL,
    attempts integer DEFAULT 0 NOT NULL,
    outages integer DEFAULT 0 NOT NULL,
    crashes integer DEFAULT 0 NOT NULL,
    is_retried boolean DEFAULT false NOT NULL,
    is_legacy boolean DEFAULT false NOT NULL,
    is_check boolean DEFAULT false NOT NULL,
    by_source boolean DEFAULT false NOT NULL,
    owner text NOT NULL,
    processing text NOT NULL,
    asked_by text NOT NULL,
    priority text NOT NULL,
    outcome text,
    completed_at timestamp with time zone,
    result_key text,
    result_content_type text,
    result_size_bytes bigint,
    result_sha256 text,
    result_width integer,
    result_height integer,
    result_color text,
    result_thumbhash text,
    failure_code text,
    failure_detail text,
    failed_at timestamp with time zone,
    first_error text,
    first_error_at timestamp with time zone,
    last_error text,
    last_error_at timestamp with time zone,
    cause_code text,
    tried_by text,
    remade_at timestamp with time zone,
    repair_asked_at timestamp with time zone,
    remake_failure_code text,
    remake_failure_detail text,
    remake_was_unreadable boolean,
    state text,
    account text,
    urgency smallint,
    turn bigint,
    due_at timestamp with time zone,
    queued_at timestamp with time zone,
    image_version integer,
    remake_processing text,
    remake_name text,
    CONSTRAINT renditions_counts CHECK (fence >= 0 AND attempts >= 0 AND outages >= 0 AND crashes >= 0 AND version >= 1),
    CONSTRAINT renditions_due CHECK ((state IS NULL) = (due_at IS NULL) AND (state IS NOT NULL OR outcome IS NOT NULL)),
    CONSTRAINT renditions_image FOREIGN KEY (image_id) REFERENCES images(id),
    CONSTRAINT renditions_outcome CHECK (
CASE outcome
    WHEN 'completed'::text THEN failure_code IS NULL AND (result_key IS NULL) = is_check
    WHEN 'failed'::text THEN failure_code IS NOT NULL AND result_key IS NULL
    ELSE outcome IS NULL AND failure_code IS NULL AND result_key IS NULL
END),
    CONSTRAINT renditions_pkey PRIMARY KEY (id),
    CONSTRAINT renditions_priority CHECK (priority = ANY (ARRAY['high'::text, 'normal'::text, 'low'::text])),
    CONSTRAINT renditions_scheduled CHECK ((state IS NULL) = (account IS NULL) AND (state IS NULL) = (urgency IS NULL)),
    CONSTRAINT renditions_state CHECK (state = ANY (ARRAY['new'::text, 'queued'::text, 'offered'::text, 'running'::text, 'delayed'::text, 'failing'::text])),
    CONSTRAINT renditions_waiting CHECK (turn IS NULL OR (COALESCE(state, ''::text) = ANY (ARRAY['new'::text, 'queued'::text, 'offered'::text])))
) WITH (autovacuum_analyze_scale_factor=0.001, autovacuum_analyze_threshold=1000, autovacuum_vacuum_scale_factor=0.02);

CREATE INDEX jobs_account_turn ON renditions USING btree (account, turn, id) WHERE turn IS NOT NULL;

CREATE INDEX jobs_account_urgency ON renditions USING btree (account, urgency DESC, id) WHERE turn IS NOT NULL;

CREATE INDEX jobs_dispatch ON renditions USING btree (due_at, id) WHERE state <> 'queued'::text;

CREATE INDEX jobs_owner ON renditions USING btree (owner, id) WHERE account IS NOT NULL;

CREATE INDEX jobs_owner_dispatch ON renditions USING btree (owner, due_at, id) WHERE state <> 'queued'::text;

CREATE INDEX jobs_owner_due ON renditions USING btree (owner, due_at, id) WHERE account IS NOT NULL;

CREATE INDEX jobs_owner_queued ON renditions USING btree (owner, image_id) WHERE asked_by = 'upload'::text AND outcome IS NULL AND (state <> ALL (ARRAY['new'::text, 'running'::text]));

CREATE INDEX jobs_queued ON renditions USING btree (image_id) WHERE asked_by = 'upload'::text AND outcome IS NULL AND (state <> ALL (ARRAY['new'::text, 'running'::text]));

CREATE INDEX jobs_state ON renditions USING btree (state, id) WHERE state IS NOT NULL;

CREATE INDEX jobs_turn ON renditions USING btree (turn, id) WHERE turn IS NOT NULL;

CREATE INDEX renditions_failed ON renditions USING btree (id) WHERE failure_code IS NOT NULL;

CREATE UNIQUE INDEX renditions_of_image ON renditions USING btree (image_id, processing);

CREATE INDEX renditions_watermark ON renditions USING btree ((
CASE
    WHEN processing ~~ '%watermark:%watermark:%'::text THEN 'several'::text
    ELSE substr(processing, strpos(processing, 'watermark:'::text) + 10, 36)
END)) WHERE processing ~~ '%watermark:%'::text;

CREATE TABLE retention_clock (
    id bigint NOT NULL,
    ran_at timestamp with time zone NOT NULL,
    paused_at timestamp with time zone,
    CONSTRAINT retention_clock_pkey PRIMARY KEY (id)
);

CREATE TABLE retention_rules (
    expiring text NOT NULL,
    age_seconds double precision NOT NULL,
    spared text NOT NULL,
    announced_at timestamp with time zone NOT NULL,
    passed_id uuid,
    CONSTRAINT retention_rules_pkey PRIMARY KEY (expiring)
);

CREATE TABLE retired_results (
    key text NOT NULL,
    image_id uuid NOT NULL,
    retired_at timestamp with time zone NOT NULL,
    CONSTRAINT retired_results_pkey PRIMARY KEY (key)
);

CREATE INDEX retired_results_age ON retired_results USING btree (retired_at);

CREATE INDEX retired_results_image ON retired_results USING btree (image_id);

CREATE TABLE sign_of_life (
    id bigint NOT NULL,
    number bigint NOT NULL,
    changed_at timestamp with time zone NOT NULL,
    watched text,
    watched_seconds double precision NOT NULL,
    has_seen_life boolean NOT NULL,
    CONSTRAINT sign_of_life_pkey PRIMARY KEY (id)
);

CREATE TABLE tickets (
    id uuid NOT NULL,
    owner text NOT NULL,
    secret_hash text,
    terms text NOT NULL,
    max_bytes bigint NOT NULL,
    expires_at timestamp with time zone NOT NULL,
    max_uploads integer NOT NULL,
    image_ids text NOT NULL,
    sha256 text,
    filename text,
    key_hash text,
    is_deleted boolean DEFAULT false NOT NULL,
    CONSTRAINT tickets_pkey PRIMARY KEY (id)
);

CREATE INDEX tickets_expiry ON tickets USING btree (expires_at);

CREATE INDEX tickets_owner ON tickets USING btree (owner, expires_at);

CREATE UNIQUE INDEX tickets_secret ON tickets USING btree (secret_hash);

CREATE TABLE total_changes (
    owner text NOT NULL,
    tag text COLLATE "C" NOT NULL,
    id bigint NOT NULL,
    images bigint NOT NULL,
    jobs bigint NOT NULL,
    size_bytes bigint NOT NULL,
    trashed bigint DEFAULT '0'::bigint NOT NULL,
    earlier bigint DEFAULT '0'::bigint NOT NULL,
    CONSTRAINT total_changes_pkey PRIMARY KEY (owner, tag, id)
) WITH (vacuum_truncate=false);

CREATE TABLE totals (
    owner text NOT NULL,
    tag text COLLATE "C" NOT NULL,
    images bigint NOT NULL,
    jobs bigint NOT NULL,
    size_bytes bigint NOT NULL,
    trashed bigint DEFAULT '0'::bigint NOT NULL,
    earlier bigint DEFAULT '0'::bigint NOT NULL,
    CONSTRAINT totals_pkey PRIMARY KEY (owner, tag)
);

CREATE INDEX totals_of_all ON totals USING btree (tag);

CREATE TABLE trashed_files (
    key_digest text NOT NULL,
    sha256 text NOT NULL,
    owner text NOT NULL,
    size_bytes bigint NOT NULL,
    CONSTRAINT trashed_files_pkey PRIMARY KEY (key_digest, sha256)
);

CREATE INDEX trashed_files_by_owner ON trashed_files USING btree (owner);

CREATE TABLE variants (
    image_id uuid NOT NULL,
    name text NOT NULL,
    source text NOT NULL,
    size_bytes bigint NOT NULL,
    use_score integer NOT NULL,
    made_at timestamp with time zone NOT NULL,
    CONSTRAINT variants_pkey PRIMARY KEY (image_id, name)
);

CREATE INDEX variants_by_use ON variants USING btree (source, use_score, size_bytes DESC);

CREATE TABLE webhooks (
    id uuid NOT NULL,
    owner text NOT NULL,
    url text NOT NULL,
    types text NOT NULL,
    secret text NOT NULL,
    created_at timestamp with time zone NOT NULL,
    enabled boolean NOT NULL,
    disabled_reason text,
    failing_since timestamp with time zone,
    created_by text,
    key_name text,
    key_hash text,
    CONSTRAINT webhooks_pkey PRIMARY KEY (id)
);

CREATE INDEX webhooks_owner ON webhooks USING btree (owner, id);

CREATE TABLE worker_reports (
    id uuid NOT NULL,
    minute bigint NOT NULL,
    host text NOT NULL,
    version text NOT NULL,
    started_at timestamp with time zone NOT NULL,
    seen_at timestamp with time zone NOT NULL,
    is_sandboxed boolean NOT NULL,
    has_stopped boolean NOT NULL,
    busy double precision NOT NULL,
    jobs_per_second double precision NOT NULL,
    number bigint NOT NULL,
    processes bigint NOT NULL,
    completed bigint NOT NULL,
    failed bigint NOT NULL,
    variants bigint NOT NULL,
    waiting bigint NOT NULL,
    reaches_store boolean,
    fault text,
    abilities text,
    claims text,
    pid integer,
    load double precision,
    renders_per_second double precision,
    calls bigint,
    calls_since timestamp with time zone,
    CONSTRAINT worker_reports_pkey PRIMARY KEY (id, minute)
);

CREATE OR REPLACE FUNCTION public.add_event(type text, image_id uuid, row_id uuid, owner text, at timestamp with time zone)
 RETURNS void
 LANGUAGE plpgsql
AS $function$
BEGIN
    INSERT INTO events (id, type, image_id, row_id, owner, created_at) VALUES (
        (lpad(to_hex((extract(epoch FROM at) * 1000)::bigint), 12, '0') || '7' || right(replace(gen_random_uuid()::text, '-', ''), 19))::uuid,
        type, image_id, row_id, owner, at);
END $function$;

CREATE OR REPLACE FUNCTION public.count_image()
 RETURNS trigger
 LANGUAGE plpgsql
AS $function$
BEGIN
    IF TG_OP <> 'INSERT' AND NOT OLD.deleted THEN
        INSERT INTO total_changes (owner, tag, images, jobs, size_bytes) VALUES (
            OLD.owner, '', -1, -1 * CAST(OLD.is_original_only AND NOT OLD.by_source AS integer),
            CASE WHEN OLD.by_source OR OLD.original_deleted_at IS NOT NULL THEN 0 ELSE -1 * OLD.size_bytes END);
    END IF;
    IF TG_OP <> 'DELETE' AND NOT NEW.deleted THEN
        INSERT INTO total_changes (owner, tag, images, jobs, size_bytes) VALUES (
            NEW.owner, '', 1, 1 * CAST(NEW.is_original_only AND NOT NEW.by_source AS integer),
            CASE WHEN NEW.by_source OR NEW.original_deleted_at IS NOT NULL THEN 0 ELSE 1 * NEW.size_bytes END);
    END IF;
    RETURN NULL;
END $function$;

CREATE OR REPLACE FUNCTION public.count_rendition()
 RETURNS trigger
 LANGUAGE plpgsql
AS $function$
DECLARE
    more_jobs integer := 0;
    more_bytes bigint := 0;
BEGIN
    IF TG_OP <> 'DELETE' THEN
        more_jobs := (NOT NEW.is_check AND NOT NEW.by_source)::integer;
        more_bytes := CASE
            WHEN NOT NEW.by_source THEN NEW.reserved_bytes + coalesce(NEW.result_size_bytes, 0)
            WHEN NEW.outcome = 'completed' THEN NEW.reserved_bytes ELSE 0 END;
    END IF;
    IF TG_OP <> 'INSERT' THEN
        more_jobs := more_jobs - (NOT OLD.is_check AND NOT OLD.by_source)::integer;
        more_bytes := more_bytes - CASE
            WHEN NOT OLD.by_source THEN OLD.reserved_bytes + coalesce(OLD.result_size_bytes, 0)
            WHEN OLD.outcome = 'completed' THEN OLD.reserved_bytes ELSE 0 END;
    END IF;
    IF more_jobs <> 0 OR more_bytes <> 0 THEN
        INSERT INTO total_changes (owner, tag, images, jobs, size_bytes)
        VALUES (coalesce(NEW.owner, OLD.owner), '', 0, more_jobs, more_bytes);
    END IF;
    RETURN NULL;
END $function$;

CREATE OR REPLACE FUNCTION public.fold_totals()
 RETURNS trigger
 LANGUAGE plpgsql
 SET enable_seqscan TO 'off'
 SET jit TO 'off'
AS $function$
DECLARE
    total record;
BEGIN
    IF TG_TABLE_NAME = 'erasures' THEN
        PERFORM pg_advisory_xact_lock(7240131, 0);
    -- A large transaction gets here many times, and the first time folds all its rows.
    ELSIF current_setting('totals.folded', true) = 'yes' OR NOT pg_try_advisory_xact_lock(7240131, 0) THEN
        RETURN NULL;
    END IF;
    PERFORM set_config('totals.folded', 'yes', true);
    FOR total IN
        -- The condition reads the index, which skips the pages that a large transaction has left empty.
        WITH moved AS (DELETE FROM total_changes WHERE owner >= '' RETURNING *)
        INSERT INTO totals (owner, tag, images, jobs, size_bytes, trashed, earlier) SELECT owner, tag, sum(images), sum(jobs), sum(size_bytes), sum(trashed), sum(earlier) FROM moved GROUP BY owner, tag
        ON CONFLICT (owner, tag) DO UPDATE SET images = totals.images + excluded.images, jobs = totals.jobs + excluded.jobs, size_bytes = totals.size_bytes + excluded.size_bytes, trashed = totals.trashed + excluded.trashed, earlier = totals.earlier + excluded.earlier RETURNING *
    LOOP
        IF total.images = 0 AND total.jobs = 0 AND total.size_bytes = 0 AND total.trashed = 0 AND total.earlier = 0 THEN
            DELETE FROM totals WHERE owner = total.owner AND tag = total.tag;
        END IF;
    END LOOP;
    RETURN NULL;
EXCEPTION WHEN serialization_failure THEN
    -- Above READ COMMITTED, another fold may have come since the snapshot.
    RETURN NULL;
END $function$;

CREATE OR REPLACE FUNCTION public.image_deleted()
 RETURNS trigger
 LANGUAGE plpgsql
AS $function$
BEGIN
    -- What became final while this transaction waited for it would come after the deletion. Nobody has read that yet.
    DELETE FROM events WHERE position > pg_current_xact_id()::text::bigint AND image_id = NEW.id;
    PERFORM add_event('image.deleted', NEW.id, NEW.id, NEW.owner, NEW.updated_at);
    RETURN NULL;
END $function$;

CREATE OR REPLACE FUNCTION public.image_tags_totals_added()
 RETURNS trigger
 LANGUAGE plpgsql
AS $function$ BEGIN INSERT INTO total_changes (owner, tag, images, jobs, size_bytes) SELECT NEW.owner, NEW.tag, 1, 0, 0 WHERE true; RETURN NULL; END $function$;

CREATE OR REPLACE FUNCTION public.image_tags_totals_removed()
 RETURNS trigger
 LANGUAGE plpgsql
AS $function$ BEGIN INSERT INTO total_changes (owner, tag, images, jobs, size_bytes) SELECT OLD.owner, OLD.tag, -1, 0, 0 WHERE true; RETURN NULL; END $function$;

CREATE OR REPLACE FUNCTION public.images_folders_added()
 RETURNS trigger
 LANGUAGE plpgsql
 SET enable_seqscan TO 'off'
AS $function$ BEGIN INSERT INTO image_folders (owner, depth, folder, image_id, rest) SELECT * FROM (
WITH RECURSIVE keyed (owner, image_id, rest) AS (SELECT NEW.owner, NEW.id, NEW.key  WHERE NEW.key IS NOT NULL AND NOT NEW.deleted),
levels (owner, depth, folder, image_id, rest) AS (
    SELECT owner, 0, CAST('' AS text), image_id, rest FROM keyed
    UNION ALL
    SELECT owner, depth + 1, folder || substr(rest, 1, strpos(rest, '/')), image_id, substr(rest, strpos(rest, '/') + 1)
    FROM levels WHERE strpos(rest, '/') > 0 AND depth < 8
)
SELECT CASE WHEN is_own = 1 THEN owner ELSE '' END AS owner, depth, folder, image_id, rest
FROM levels CROSS JOIN (SELECT 0 AS is_own UNION ALL SELECT 1) AS twice
) AS added; RETURN NULL; END $function$;

CREATE OR REPLACE FUNCTION public.images_folders_changed()
 RETURNS trigger
 LANGUAGE plpgsql
 SET enable_seqscan TO 'off'
AS $function$ BEGIN
DELETE FROM image_folders WHERE owner IN (OLD.owner, '') AND depth IN (0, 1, 2, 3, 4, 5, 6, 7, 8)
AND folder = ANY (ARRAY (SELECT folder FROM (
WITH RECURSIVE keyed (owner, image_id, rest) AS (SELECT OLD.owner, OLD.id, OLD.key  WHERE OLD.key IS NOT NULL AND NOT OLD.deleted),
levels (owner, depth, folder, image_id, rest) AS (
    SELECT owner, 0, CAST('' AS text), image_id, rest FROM keyed
    UNION ALL
    SELECT owner, depth + 1, folder || substr(rest, 1, strpos(rest, '/')), image_id, substr(rest, strpos(rest, '/') + 1)
    FROM levels WHERE strpos(rest, '/') > 0 AND depth < 8
)
SELECT CASE WHEN is_own = 1 THEN owner ELSE '' END AS owner, depth, folder, image_id, rest
FROM levels CROSS JOIN (SELECT 0 AS is_own UNION ALL SELECT 1) AS twice
) AS removed)) AND image_id = OLD.id;
INSERT INTO image_folders (owner, depth, folder, image_id, rest) SELECT * FROM (
WITH RECURSIVE keyed (owner, image_id, rest) AS (SELECT NEW.owner, NEW.id, NEW.key  WHERE NEW.key IS NOT NULL AND NOT NEW.deleted),
levels (owner, depth, folder, image_id, rest) AS (
    SELECT owner, 0, CAST('' AS text), image_id, rest FROM keyed
    UNION ALL
    SELECT owner, depth + 1, folder || substr(rest, 1, strpos(rest, '/')), image_id, substr(rest, strpos(rest, '/') + 1)
    FROM levels WHERE strpos(rest, '/') > 0 AND depth < 8
)
SELECT CASE WHEN is_own = 1 THEN owner ELSE '' END AS owner, depth, folder, image_id, rest
FROM levels CROSS JOIN (SELECT 0 AS is_own UNION ALL SELECT 1) AS twice
) AS added; RETURN NULL; END $function$;

CREATE OR REPLACE FUNCTION public.images_folders_removed()
 RETURNS trigger
 LANGUAGE plpgsql
 SET enable_seqscan TO 'off'
AS $function$ BEGIN
DELETE FROM image_folders WHERE owner IN (OLD.owner, '') AND depth IN (0, 1, 2, 3, 4, 5, 6, 7, 8)
AND folder = ANY (ARRAY (SELECT folder FROM (
WITH RECURSIVE keyed (owner, image_id, rest) AS (SELECT OLD.owner, OLD.id, OLD.key  WHERE OLD.key IS NOT NULL AND NOT OLD.deleted),
levels (owner, depth, folder, image_id, rest) AS (
    SELECT owner, 0, CAST('' AS text), image_id, rest FROM keyed
    UNION ALL
    SELECT owner, depth + 1, folder || substr(rest, 1, strpos(rest, '/')), image_id, substr(rest, strpos(rest, '/') + 1)
    FROM levels WHERE strpos(rest, '/') > 0 AND depth < 8
)
SELECT CASE WHEN is_own = 1 THEN owner ELSE '' END AS owner, depth, folder, image_id, rest
FROM levels CROSS JOIN (SELECT 0 AS is_own UNION ALL SELECT 1) AS twice
) AS removed)) AND image_id = OLD.id;
 RETURN NULL; END $function$;

CREATE OR REPLACE FUNCTION public.images_tags_added()
 RETURNS trigger
 LANGUAGE plpgsql
AS $function$ BEGIN INSERT INTO image_tags (owner, tag, image_id) SELECT NEW.owner, value, NEW.id FROM json_array_elements_text(CAST(NEW.tags AS json)) WHERE NOT NEW.deleted; RETURN NULL; END $function$;

CREATE OR REPLACE FUNCTION public.images_tags_changed()
 RETURNS trigger
 LANGUAGE plpgsql
AS $function$ BEGIN DELETE FROM image_tags WHERE owner = OLD.owner AND image_id = OLD.id AND tag = ANY (ARRAY(SELECT json_array_elements_text(CAST(OLD.tags AS json)))); INSERT INTO image_tags (owner, tag, image_id) SELECT NEW.owner, value, NEW.id FROM json_array_elements_text(CAST(NEW.tags AS json)) WHERE NOT NEW.deleted; RETURN NULL; END $function$;

CREATE OR REPLACE FUNCTION public.images_tags_removed()
 RETURNS trigger
 LANGUAGE plpgsql
AS $function$ BEGIN DELETE FROM image_tags WHERE owner = OLD.owner AND image_id = OLD.id AND tag = ANY (ARRAY(SELECT json_array_elements_text(CAST(OLD.tags AS json)))); RETURN NULL; END $function$;

CREATE OR REPLACE FUNCTION public.images_texts_added()
 RETURNS trigger
 LANGUAGE plpgsql
 SET enable_seqscan TO 'off'
AS $function$ BEGIN
    INSERT INTO image_texts (image_id, owner, forms) SELECT id, owner, CASE WHEN forms COLLATE "C" ~ '[\u058a\u05be\u2010\u2012\u2013\u2014\u2015\u2043\u2212\u2e17\u2e3a\u2e3b\u000a\u000b\u000c\u000d\u001c\u001d\u001e\u001f\u0085\u1680\u2028\u2029\u061c\u200e\u200f\u202a\u202b\u202c\u202d\u202e\u2066\u2067\u2068\u2069\u00ad\u180e\u200b\u200c\u200d\u2060\u2061\u2062\u2063\u2064\ufeff\ufe00\ufe01\ufe02\ufe03\ufe04\ufe05\ufe06\ufe07\ufe08\ufe09\ufe0a\ufe0b\ufe0c\ufe0d\ufe0e\ufe0f]|  '
    THEN forms || chr(9) || regexp_replace(regexp_replace(regexp_replace(forms,
        '[\u058a\u05be\u2010\u2012\u2013\u2014\u2015\u2043\u2212\u2e17\u2e3a\u2e3b]', '-', 'g'),
        '[\u061c\u200e\u200f\u202a\u202b\u202c\u202d\u202e\u2066\u2067\u2068\u2069\u00ad\u180e\u200b\u200c\u200d\u2060\u2061\u2062\u2063\u2064\ufeff\ufe00\ufe01\ufe02\ufe03\ufe04\ufe05\ufe06\ufe07\ufe08\ufe09\ufe0a\ufe0b\ufe0c\ufe0d\ufe0e\ufe0f]', '', 'g'),
        '[\u0020\u000a\u000b\u000c\u000d\u001c\u001d\u001e\u001f\u0085\u1680\u2028\u2029]{2,}|[\u000a\u000b\u000c\u000d\u001c\u001d\u001e\u001f\u0085\u1680\u2028\u2029]', ' ', 'g')
    ELSE forms END
    FROM (SELECT id, owner, CASE WHEN octet_length(given) = length(given) THEN upper(given)
    WHEN given ~ '[^\x01-\u02ff\u0400-\u0482\u0e01-\u0e30\u3041-\u3096\u30a0-\u30ff\u4e00-\u9fa5\uac00-\ud7a3]{31}|[\ufdfa\ufdfb]'
    THEN NULL
    ELSE translate(replace(replace(replace(upper(normalize(regexp_replace(
        normalize(replace(given, chr(180), ''''), NFKD),
        '[\u0300-\u036f\u1ab0-\u1aff\u1dc0-\u1dff\ufe20-\ufe2f\u0591-\u05bd\u05c1\u05c2\u064b-\u0652]+', '', 'g'
    )) COLLATE "und-x-icu"), U&'\1e9e', 'SS'), U&'\00c6', 'AE'), U&'\0152', 'OE'),
    U&'\00d8\0141\0110\0126\2018\2019\02bc\2032', 'OLDH' || repeat('''', 4))
    || ' ' || replace(upper(normalize(lower(filename COLLATE "und-x-icu"))), U&'I\0307', 'I') END AS forms
    FROM (SELECT NEW.id AS id, NEW.owner AS owner, NEW.filename AS filename,
    (replace(NEW.filename, chr(9), chr(10)) || coalesce(chr(9) || nullif(coalesce(NEW.key, NEW.trashed_key), ''), '') || coalesce(chr(9) || nullif(NEW.tags, ''), '') || coalesce(chr(9) || nullif(replace(CASE WHEN strpos(NEW.metadata_json, '"alt"') > 0 THEN CAST(replace(replace(NEW.metadata_json, '\\', '\u005c'), '\u0000', '\u0020') AS json) ->> 'alt' END, chr(9), chr(10)), ''), '') || coalesce(chr(9) || nullif(NEW.embedded, ''), '') || coalesce(chr(9) || nullif(NEW.embedded_words, ''), '')) COLLATE "C" AS given
     WHERE NOT NEW.deleted  OFFSET 0) AS texts OFFSET 0) AS normalized ON CONFLICT DO NOTHING; RETURN NULL; END $function$;

CREATE OR REPLACE FUNCTION public.images_texts_changed()
 RETURNS trigger
 LANGUAGE plpgsql
 SET enable_seqscan TO 'off'
AS $function$ BEGIN DELETE FROM image_texts WHERE image_id = OLD.id;
    INSERT INTO image_texts (image_id, owner, forms) SELECT id, owner, CASE WHEN forms COLLATE "C" ~ '[\u058a\u05be\u2010\u2012\u2013\u2014\u2015\u2043\u2212\u2e17\u2e3a\u2e3b\u000a\u000b\u000c\u000d\u001c\u001d\u001e\u001f\u0085\u1680\u2028\u2029\u061c\u200e\u200f\u202a\u202b\u202c\u202d\u202e\u2066\u2067\u2068\u2069\u00ad\u180e\u200b\u200c\u200d\u2060\u2061\u2062\u2063\u2064\ufeff\ufe00\ufe01\ufe02\ufe03\ufe04\ufe05\ufe06\ufe07\ufe08\ufe09\ufe0a\ufe0b\ufe0c\ufe0d\ufe0e\ufe0f]|  '
    THEN forms || chr(9) || regexp_replace(regexp_replace(regexp_replace(forms,
        '[\u058a\u05be\u2010\u2012\u2013\u2014\u2015\u2043\u2212\u2e17\u2e3a\u2e3b]', '-', 'g'),
        '[\u061c\u200e\u200f\u202a\u202b\u202c\u202d\u202e\u2066\u2067\u2068\u2069\u00ad\u180e\u200b\u200c\u200d\u2060\u2061\u2062\u2063\u2064\ufeff\ufe00\ufe01\ufe02\ufe03\ufe04\ufe05\ufe06\ufe07\ufe08\ufe09\ufe0a\ufe0b\ufe0c\ufe0d\ufe0e\ufe0f]', '', 'g'),
        '[\u0020\u000a\u000b\u000c\u000d\u001c\u001d\u001e\u001f\u0085\u1680\u2028\u2029]{2,}|[\u000a\u000b\u000c\u000d\u001c\u001d\u001e\u001f\u0085\u1680\u2028\u2029]', ' ', 'g')
    ELSE forms END
    FROM (SELECT id, owner, CASE WHEN octet_length(given) = length(given) THEN upper(given)
    WHEN given ~ '[^\x01-\u02ff\u0400-\u0482\u0e01-\u0e30\u3041-\u3096\u30a0-\u30ff\u4e00-\u9fa5\uac00-\ud7a3]{31}|[\ufdfa\ufdfb]'
    THEN NULL
    ELSE translate(replace(replace(replace(upper(normalize(regexp_replace(
        normalize(replace(given, chr(180), ''''), NFKD),
        '[\u0300-\u036f\u1ab0-\u1aff\u1dc0-\u1dff\ufe20-\ufe2f\u0591-\u05bd\u05c1\u05c2\u064b-\u0652]+', '', 'g'
    )) COLLATE "und-x-icu"), U&'\1e9e', 'SS'), U&'\00c6', 'AE'), U&'\0152', 'OE'),
    U&'\00d8\0141\0110\0126\2018\2019\02bc\2032', 'OLDH' || repeat('''', 4))
    || ' ' || replace(upper(normalize(lower(filename COLLATE "und-x-icu"))), U&'I\0307', 'I') END AS forms
    FROM (SELECT NEW.id AS id, NEW.owner AS owner, NEW.filename AS filename,
    (replace(NEW.filename, chr(9), chr(10)) || coalesce(chr(9) || nullif(coalesce(NEW.key, NEW.trashed_key), ''), '') || coalesce(chr(9) || nullif(NEW.tags, ''), '') || coalesce(chr(9) || nullif(replace(CASE WHEN strpos(NEW.metadata_json, '"alt"') > 0 THEN CAST(replace(replace(NEW.metadata_json, '\\', '\u005c'), '\u0000', '\u0020') AS json) ->> 'alt' END, chr(9), chr(10)), ''), '') || coalesce(chr(9) || nullif(NEW.embedded, ''), '') || coalesce(chr(9) || nullif(NEW.embedded_words, ''), '')) COLLATE "C" AS given
     WHERE NOT NEW.deleted  OFFSET 0) AS texts OFFSET 0) AS normalized ON CONFLICT DO NOTHING; RETURN NULL; END $function$;

CREATE OR REPLACE FUNCTION public.images_texts_removed()
 RETURNS trigger
 LANGUAGE plpgsql
 SET enable_seqscan TO 'off'
AS $function$ BEGIN DELETE FROM image_texts WHERE image_id = OLD.id; RETURN NULL; END $function$;

CREATE OR REPLACE FUNCTION public.images_unlisted_added()
 RETURNS trigger
 LANGUAGE plpgsql
AS $function$ BEGIN INSERT INTO total_changes (owner, tag, images, jobs, size_bytes, trashed, earlier)
    SELECT owner, tag, 0, 0, 0, sum(trashed), sum(earlier) FROM (
    SELECT NEW.owner AS owner, value AS tag, 1 * CAST(NEW.trashed_at IS NOT NULL AS integer) AS trashed,
        1 * CAST(NEW.trashed_at IS NULL AS integer) AS earlier
    FROM json_array_elements_text(CAST(NEW.tags AS json)) WHERE NOT NEW.deleted AND (NEW.trashed_at IS NOT NULL OR NEW.former_key IS NOT NULL AND NEW.key IS NULL AND NEW.trashed_key IS NULL)
    ) AS shares WHERE true GROUP BY owner, tag HAVING sum(trashed) <> 0 OR sum(earlier) <> 0; RETURN NULL; END $function$;

CREATE OR REPLACE FUNCTION public.images_unlisted_changed()
 RETURNS trigger
 LANGUAGE plpgsql
AS $function$ BEGIN INSERT INTO total_changes (owner, tag, images, jobs, size_bytes, trashed, earlier)
    SELECT owner, tag, 0, 0, 0, sum(trashed), sum(earlier) FROM (
    SELECT NEW.owner AS owner, value AS tag, 1 * CAST(NEW.trashed_at IS NOT NULL AS integer) AS trashed,
        1 * CAST(NEW.trashed_at IS NULL AS integer) AS earlier
    FROM json_array_elements_text(CAST(NEW.tags AS json)) WHERE NOT NEW.deleted AND (NEW.trashed_at IS NOT NULL OR NEW.former_key IS NOT NULL AND NEW.key IS NULL AND NEW.trashed_key IS NULL) UNION ALL
    SELECT OLD.owner AS owner, value AS tag, -1 * CAST(OLD.trashed_at IS NOT NULL AS integer) AS trashed,
        -1 * CAST(OLD.trashed_at IS NULL AS integer) AS earlier
    FROM json_array_elements_text(CAST(OLD.tags AS json)) WHERE NOT OLD.deleted AND (OLD.trashed_at IS NOT NULL OR OLD.former_key IS NOT NULL AND OLD.key IS NULL AND OLD.trashed_key IS NULL)
    ) AS shares WHERE true GROUP BY owner, tag HAVING sum(trashed) <> 0 OR sum(earlier) <> 0; RETURN NULL; END $function$;

CREATE OR REPLACE FUNCTION public.images_unlisted_removed()
 RETURNS trigger
 LANGUAGE plpgsql
AS $function$ BEGIN INSERT INTO total_changes (owner, tag, images, jobs, size_bytes, trashed, earlier)
    SELECT owner, tag, 0, 0, 0, sum(trashed), sum(earlier) FROM (
    SELECT OLD.owner AS owner, value AS tag, -1 * CAST(OLD.trashed_at IS NOT NULL AS integer) AS trashed,
        -1 * CAST(OLD.trashed_at IS NULL AS integer) AS earlier
    FROM json_array_elements_text(CAST(OLD.tags AS json)) WHERE NOT OLD.deleted AND (OLD.trashed_at IS NOT NULL OR OLD.former_key IS NOT NULL AND OLD.key IS NULL AND OLD.trashed_key IS NULL)
    ) AS shares WHERE true GROUP BY owner, tag HAVING sum(trashed) <> 0 OR sum(earlier) <> 0; RETURN NULL; END $function$;

CREATE OR REPLACE FUNCTION public.keep_held_account()
 RETURNS trigger
 LANGUAGE plpgsql
AS $function$
BEGIN
    -- Whoever sets a hold has this lock, and then looks for an erasure.
    PERFORM pg_advisory_xact_lock(7240177);
    IF EXISTS (SELECT 1 FROM images WHERE owner = NEW.account AND hold) THEN
        RAISE EXCEPTION 'the account has an image on hold, so it cannot be erased';
    END IF;
    RETURN NEW;
END $function$;

CREATE OR REPLACE FUNCTION public.keep_held_image()
 RETURNS trigger
 LANGUAGE plpgsql
AS $function$
BEGIN
    RAISE EXCEPTION 'the image is on hold, so it cannot be deleted';
END $function$;

CREATE OR REPLACE FUNCTION public.keep_result()
 RETURNS trigger
 LANGUAGE plpgsql
 SET enable_seqscan TO 'off'
AS $function$
BEGIN
    IF EXISTS (SELECT 1 FROM images WHERE id = NEW.image_id AND original_deleted_at < NEW.retired_at) THEN
        RAISE check_violation USING MESSAGE = 'the original of this image was deleted, so its results must stay';
    END IF;
    RETURN NEW;
END $function$;

CREATE OR REPLACE FUNCTION public.lock_usage(account text, OUT images bigint, OUT jobs bigint, OUT size_bytes bigint)
 RETURNS record
 LANGUAGE plpgsql
 SET enable_seqscan TO 'off'
 SET jit TO 'off'
AS $function$
BEGIN
    PERFORM pg_advisory_xact_lock(7240114, hashtext(account));
    SELECT coalesce(sum(part.images), 0), coalesce(sum(part.jobs), 0), coalesce(sum(part.size_bytes), 0)
    INTO images, jobs, size_bytes FROM (
        SELECT t.images, t.jobs, t.size_bytes FROM totals t WHERE owner = account AND tag = ''
        UNION ALL
        SELECT c.images, c.jobs, c.size_bytes FROM total_changes c WHERE owner = account AND tag = ''
    ) AS part;
END $function$;

CREATE OR REPLACE FUNCTION public.rendition_ended()
 RETURNS trigger
 LANGUAGE plpgsql
 SET enable_seqscan TO 'off'
AS $function$
DECLARE
    event text := CASE NEW.asked_by WHEN 'name' THEN 'rendition.' ELSE 'image.' END || NEW.outcome;
BEGIN
    IF NEW.asked_by = 'upload' AND EXISTS (SELECT 1 FROM renditions WHERE image_id = OLD.image_id AND id <> OLD.id AND asked_by = 'upload') THEN
        -- If several end at the same moment, the last one has to see the others.
        PERFORM pg_advisory_xact_lock(7240115, hashtext(NEW.image_id::text));
        IF EXISTS (
    SELECT 1 FROM renditions
    WHERE image_id = NEW.image_id AND asked_by = 'upload' AND outcome IS NULL AND state NOT IN ('new', 'running')
) THEN
            RETURN NULL;
        END IF;
        SELECT CASE WHEN bool_or(outcome IS NULL) THEN NULL
            WHEN bool_or(outcome = 'failed') THEN 'image.failed' ELSE 'image.completed' END
        INTO event FROM renditions WHERE image_id = NEW.image_id AND asked_by = 'upload';
    END IF;
    IF event IS NOT NULL THEN
        PERFORM add_event(event, NEW.image_id, NEW.id, NEW.owner, NEW.updated_at);
    END IF;
    RETURN NULL;
END $function$;

CREATE OR REPLACE FUNCTION public.track_partly_ended()
 RETURNS trigger
 LANGUAGE plpgsql
 SET enable_seqscan TO 'off'
AS $function$
BEGIN
    IF TG_OP = 'DELETE' THEN
        DELETE FROM partly_ended WHERE image_id = OLD.image_id AND NOT (
    SELECT count(outcome) BETWEEN 1 AND count(*) - 1
    FROM renditions WHERE image_id = OLD.image_id AND asked_by = 'upload'
);
    ELSIF NOT EXISTS (SELECT 1 FROM renditions WHERE image_id = OLD.image_id AND id <> OLD.id AND asked_by = 'upload') THEN
        RETURN NULL;
    ELSIF (OLD.outcome IS NULL AND NEW.outcome IS NOT NULL AND NEW.asked_by = 'upload' AND EXISTS (SELECT 1 FROM partly_ended WHERE image_id = OLD.image_id) AND EXISTS (
    SELECT 1 FROM renditions
    WHERE image_id = NEW.image_id AND asked_by = 'upload' AND outcome IS NULL AND state NOT IN ('new', 'running')
)) THEN
        RETURN NULL;
    ELSIF NOT pg_try_advisory_xact_lock(7240115, hashtext(OLD.image_id::text)) OR (
    SELECT count(outcome) BETWEEN 1 AND count(*) - 1
    FROM renditions WHERE image_id = OLD.image_id AND asked_by = 'upload'
) AND NOT EXISTS (SELECT 1 FROM partly_ended WHERE image_id = OLD.image_id) THEN
        INSERT INTO partly_ended (image_id, id, owner) VALUES (OLD.image_id, gen_random_uuid(), OLD.owner);
    ELSE
        DELETE FROM partly_ended WHERE image_id = OLD.image_id AND NOT (
    SELECT count(outcome) BETWEEN 1 AND count(*) - 1
    FROM renditions WHERE image_id = OLD.image_id AND asked_by = 'upload'
);
    END IF;
    RETURN NULL;
END $function$;

CREATE OR REPLACE FUNCTION public.write_deliveries()
 RETURNS trigger
 LANGUAGE plpgsql
AS $function$ BEGIN
INSERT INTO deliveries (webhook_id, event_id, type, image_id, row_id, owner, created_at, due_at, key_digests)
SELECT id, NEW.id, NEW.type, NEW.image_id, NEW.row_id, NEW.owner, NEW.created_at, CASE WHEN NEW.type = 'image.invalidated' THEN NEW.created_at + interval '5 seconds' ELSE NEW.created_at END, NEW.key_digests
FROM webhooks WHERE enabled AND owner IN (NEW.owner, '*') AND types LIKE '%"' || NEW.type || '"%'
; RETURN NULL; END $function$;

CREATE CONSTRAINT TRIGGER erasures_fold AFTER DELETE ON erasures DEFERRABLE INITIALLY DEFERRED FOR EACH ROW EXECUTE FUNCTION fold_totals();

CREATE TRIGGER erasures_hold BEFORE INSERT ON erasures FOR EACH ROW EXECUTE FUNCTION keep_held_account();

CREATE TRIGGER events_deliveries AFTER INSERT ON events FOR EACH ROW EXECUTE FUNCTION write_deliveries();

CREATE TRIGGER image_tags_totals_added AFTER INSERT ON image_tags FOR EACH ROW EXECUTE FUNCTION image_tags_totals_added();

CREATE TRIGGER image_tags_totals_removed AFTER DELETE ON image_tags FOR EACH ROW EXECUTE FUNCTION image_tags_totals_removed();

CREATE TRIGGER images_counted AFTER INSERT OR DELETE OR UPDATE OF deleted, is_original_only, by_source, size_bytes, original_deleted_at ON images FOR EACH ROW EXECUTE FUNCTION count_image();

CREATE TRIGGER images_event AFTER UPDATE OF deleted ON images FOR EACH ROW WHEN (new.deleted AND NOT old.deleted) EXECUTE FUNCTION image_deleted();

CREATE TRIGGER images_folders_added AFTER INSERT ON images FOR EACH ROW WHEN (new.key IS NOT NULL) EXECUTE FUNCTION images_folders_added();

CREATE TRIGGER images_folders_changed AFTER UPDATE OF key, deleted ON images FOR EACH ROW WHEN (old.key IS NOT NULL OR new.key IS NOT NULL) EXECUTE FUNCTION images_folders_changed();

CREATE TRIGGER images_folders_removed AFTER DELETE ON images FOR EACH ROW WHEN (old.key IS NOT NULL AND NOT old.deleted) EXECUTE FUNCTION images_folders_removed();

CREATE TRIGGER images_hold BEFORE UPDATE OF deleted, hold ON images FOR EACH ROW WHEN (new.deleted AND (old.hold OR new.hold)) EXECUTE FUNCTION keep_held_image();

CREATE TRIGGER images_tags_added AFTER INSERT ON images FOR EACH ROW WHEN (new.tags IS NOT NULL) EXECUTE FUNCTION images_tags_added();

CREATE TRIGGER images_tags_changed AFTER UPDATE OF tags, deleted ON images FOR EACH ROW WHEN (old.tags IS NOT NULL OR new.tags IS NOT NULL) EXECUTE FUNCTION images_tags_changed();

CREATE TRIGGER images_tags_removed AFTER DELETE ON images FOR EACH ROW WHEN (old.tags IS NOT NULL AND NOT old.deleted) EXECUTE FUNCTION images_tags_removed();

CREATE TRIGGER images_texts_added AFTER INSERT ON images FOR EACH ROW WHEN (NOT new.deleted) EXECUTE FUNCTION images_texts_added();

CREATE TRIGGER images_texts_changed AFTER UPDATE OF owner, filename, key, trashed_key, tags, metadata_json, deleted, embedded, embedded_words ON images FOR EACH ROW WHEN (old.owner IS DISTINCT FROM new.owner OR old.filename IS DISTINCT FROM new.filename OR old.key IS DISTINCT FROM new.key OR old.trashed_key IS DISTINCT FROM new.trashed_key OR old.tags IS DISTINCT FROM new.tags OR old.metadata_json IS DISTINCT FROM new.metadata_json OR old.deleted IS DISTINCT FROM new.deleted OR COALESCE(old.embedded, ''::text) <> COALESCE(new.embedded, ''::text) OR COALESCE(old.embedded_words, ''::text) <> COALESCE(new.embedded_words, ''::text)) EXECUTE FUNCTION images_texts_changed();

CREATE TRIGGER images_texts_removed AFTER DELETE ON images FOR EACH ROW WHEN (NOT old.deleted) EXECUTE FUNCTION images_texts_removed();

CREATE TRIGGER images_unlisted_added AFTER INSERT ON images FOR EACH ROW WHEN (new.trashed_at IS NOT NULL OR new.former_key IS NOT NULL) EXECUTE FUNCTION images_unlisted_added();

CREATE TRIGGER images_unlisted_changed AFTER UPDATE OF tags, deleted, trashed_at, trashed_key, former_key, key ON images FOR EACH ROW WHEN (new.trashed_at IS NOT NULL OR new.former_key IS NOT NULL OR old.trashed_at IS NOT NULL OR old.former_key IS NOT NULL) EXECUTE FUNCTION images_unlisted_changed();

CREATE TRIGGER images_unlisted_removed AFTER DELETE ON images FOR EACH ROW WHEN (old.trashed_at IS NOT NULL OR old.former_key IS NOT NULL) EXECUTE FUNCTION images_unlisted_removed();

CREATE TRIGGER renditions_counted AFTER INSERT OR DELETE OR UPDATE OF is_check, by_source, outcome, reserved_bytes, result_size_bytes ON renditions FOR EACH ROW EXECUTE FUNCTION count_rendition();

CREATE TRIGGER renditions_event AFTER UPDATE OF outcome ON renditions FOR EACH ROW WHEN (old.outcome IS NULL AND new.outcome IS NOT NULL AND new.asked_by <> 'link'::text) EXECUTE FUNCTION rendition_ended();

CREATE TRIGGER renditions_partly_ended AFTER UPDATE OF outcome, asked_by ON renditions FOR EACH ROW WHEN (('upload'::text = old.asked_by OR 'upload'::text = new.asked_by) AND ((old.outcome IS NULL) <> (new.outcome IS NULL) OR old.asked_by <> new.asked_by)) EXECUTE FUNCTION track_partly_ended();

CREATE TRIGGER renditions_partly_ended_deleted AFTER DELETE ON renditions FOR EACH ROW WHEN (old.asked_by = 'upload'::text) EXECUTE FUNCTION track_partly_ended();

CREATE TRIGGER retired_results_refused BEFORE INSERT ON retired_results FOR EACH ROW EXECUTE FUNCTION keep_result();

CREATE CONSTRAINT TRIGGER total_changes_fold AFTER INSERT ON total_changes DEFERRABLE INITIALLY DEFERRED FOR EACH ROW WHEN (mod(new.id, 64::bigint) = 0) EXECUTE FUNCTION fold_totals();
