-- PostgreSQL's two roles: image_processor owns the database and migrates it; image_processor_app, which gateways and workers use, reads
-- and writes rows. For psql, by an administrator. Safe to run again, as after a password has changed.
SELECT 'CREATE ROLE image_processor' WHERE NOT EXISTS (SELECT FROM pg_roles WHERE rolname = 'image_processor') \gexec
SELECT 'CREATE ROLE image_processor_app' WHERE NOT EXISTS (SELECT FROM pg_roles WHERE rolname = 'image_processor_app') \gexec
ALTER ROLE image_processor LOGIN PASSWORD '${owner_database_password}';
ALTER ROLE image_processor_app LOGIN PASSWORD '${app_database_password}';

-- An administrator who isn't a superuser can act for the owner only as a member of that role.
GRANT image_processor TO CURRENT_USER;
SELECT 'CREATE DATABASE image_processor OWNER image_processor'
WHERE NOT EXISTS (SELECT FROM pg_database WHERE datname = 'image_processor') \gexec
REVOKE ALL ON DATABASE image_processor FROM PUBLIC;
GRANT CONNECT ON DATABASE image_processor TO image_processor_app;

\connect image_processor
SET ROLE image_processor;
GRANT SELECT, INSERT, UPDATE, DELETE ON ALL TABLES IN SCHEMA public TO image_processor_app;
GRANT USAGE, SELECT ON ALL SEQUENCES IN SCHEMA public TO image_processor_app;
-- The same for the tables that migrations make later.
ALTER DEFAULT PRIVILEGES IN SCHEMA public GRANT SELECT, INSERT, UPDATE, DELETE ON TABLES TO image_processor_app;
ALTER DEFAULT PRIVILEGES IN SCHEMA public GRANT USAGE, SELECT ON SEQUENCES TO image_processor_app;
-- The revision is only the owner's to change. Alembic takes this table as it is.
CREATE TABLE IF NOT EXISTS alembic_version (version_num varchar(32) CONSTRAINT alembic_version_pkc PRIMARY KEY);
REVOKE INSERT, UPDATE, DELETE ON alembic_version FROM image_processor_app;
