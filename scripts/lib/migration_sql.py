"""Writes PostgreSQL's SQL for each revision into a folder, for squawk.

Each gets a file of its own, because squawk allows any lock on a table that the same file creates.
"""

import sys
from pathlib import Path

from alembic import command
from alembic.script import ScriptDirectory

from common.adapters.sql.schema.migrate import config_for

# Earlier revisions build their indexes under a lock.
FIRST_ONLINE_REVISION = "0020"
# The upgrade to a major version stops all programs first, so its revisions may drop columns and defaults.
MAJOR_STEP_REVISIONS = {"0059", "0060"}
# These drop their triggers' functions, which no program calls, and create them again in the same transaction.
TRIGGER_REVISIONS = {"0071", "0082"}
# These rewrite whole tables while no program runs, and need a connection to do so.
UNLINTED_REVISIONS = {"0061"}


def write_revisions(folder: Path) -> None:
    config = config_for(None)
    for script in ScriptDirectory.from_config(config).walk_revisions(FIRST_ONLINE_REVISION):
        if script.revision in UNLINTED_REVISIONS:
            continue
        with (folder / f"{script.revision}.sql").open("w") as config.output_buffer:
            if script.revision in MAJOR_STEP_REVISIONS:
                config.output_buffer.write("-- squawk-ignore-file ban-drop-column, ban-drop-default\n")
            if script.revision in TRIGGER_REVISIONS:
                config.output_buffer.write("-- squawk-ignore-file ban-drop-function\n")
            command.upgrade(config, f"{script.down_revision}:{script.revision}", sql=True)


if __name__ == "__main__":
    write_revisions(Path(sys.argv[1]))
