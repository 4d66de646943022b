#!/usr/bin/env bash
# The upgrade of the production stack to another major version, which stops all programs.
# Needs production-stack.sh and earlier-images.sh.
UPGRADE_PAGE=docs/operations/upgrading-from-1.md
LAST_REVISION_OF_1=0054

database_bytes() { compose exec -T postgres psql -U postgres -Atc "SELECT pg_database_size('image_processor')" < /dev/null; }

database_revision() {
    compose exec -T postgres psql -U postgres -d image_processor -Atc "SELECT version_num FROM alembic_version" < /dev/null
}

# newest_dump FOLDER: prints nothing if there is none
newest_dump() {
    local dump newest=""
    for dump in "$1"/before-2.0-*.dump; do
        [ ! -f "$dump" ] || newest=$dump
    done
    echo "$newest"
}

# check_room PLACE BYTES REPORT: REPORT is what `df -Pk` prints for the place
check_room() {
    local free needed=$(($2 / 1048576 + 1))
    free=$(awk 'NR == 2 { print int($4 / 1024) }' <<< "$3")
    [ "$free" -ge "$needed" ] ||
        die "$1 has $free MiB free, and the upgrade needs $needed MiB. Make room, and run it again. Nothing was stopped or migrated"
}

# check_disks FOLDER
check_disks() {
    local bytes
    bytes=$(database_bytes)
    # For the new tables, PostgreSQL's log of them, and the dump, which is usually on the same disk.
    # shellcheck disable=SC2016 # the container's shell expands it
    check_room "The database's disk" $((3 * bytes)) "$(compose exec -T postgres sh -c 'df -Pk "$PGDATA"' < /dev/null)"
    check_room "The disk of $1" "$bytes" "$(df -Pk "$1")"
}

# Reads the answer from descriptor 3.
ask_to_go_on() {
    local answer
    [ -t 3 ] || die "there is no terminal to ask on. To agree, run: scripts/upgrade --yes. Nothing was stopped or migrated"
    read -r -u 3 -p "Go on? [y/N] " answer || true
    [[ $answer =~ ^[yY]([eE][sS])?$ ]] || die "nothing was stopped or migrated"
}

# dump_database FILE: the file gets its name only once it is whole
dump_database() (
    umask 077
    trap 'rm -f "$1.partial"' EXIT
    compose exec -T postgres pg_dump -U postgres --format=custom image_processor < /dev/null > "$1.partial" &&
        sync && mv "$1.partial" "$1"
)

# start_again_and_die REASON: for a failure that has left the database as it was
start_again_and_die() {
    # shellcheck disable=SC2086 # a word for each container
    [ -z "$running" ] || docker start $running > /dev/null
    die "$1. Nothing was migrated${running:+, and the old programs run again}"
}

# upgrade_major [yes]
upgrade_major() {
    local folder=${DUMP_DIR:-backups} dump="" earlier_dump="" is_partly_migrated="" revision running
    if has_own_database; then
        (umask 077 && mkdir -p "$folder")
        check_disks "$folder"
        revision=$(database_revision)
        if ((10#$revision > 10#$LAST_REVISION_OF_1)); then
            # 1.x couldn't use a dump of this database.
            is_partly_migrated=yes
            earlier_dump=$(newest_dump "$folder")
        else
            dump=$folder/before-2.0-$(date +%Y-%m-%dT%H%M%S).dump
        fi
    fi

    echo "This upgrade to 2.0 has an outage: all requests fail until it ends. Only a dump or a backup undoes it. See $UPGRADE_PAGE."
    if [ -n "$dump" ]; then
        echo "It stops the gateways and workers, dumps the database to $dump, migrates it, and recreates all containers."
    elif [ -n "$is_partly_migrated" ]; then
        echo "The database is partly migrated, so this takes no new dump. It finishes the migration, and recreates all containers."
    else
        echo "Your database is outside the stack, so this takes NO DUMP. Make one first, and leave room for twice the database's size."
    fi
    [ -z "$(stack_variable SHARED_ADDRESS)" ] || echo "First run 'scripts/join 0' on every other machine."
    [ -n "${1:-}" ] || ask_to_go_on

    running=$(compose ps -q gateway worker)
    echo "Stopping the gateways and workers."
    compose stop gateway worker
    run_once migrate migrate --major --dry-run > /dev/null || start_again_and_die "the database can't be migrated now"
    if [ -n "$dump" ]; then
        echo "Dumping the database."
        dump_database "$dump" || start_again_and_die "the dump has failed"
    fi

    echo "Migrating the database."
    keep_new_images
    run_once migrate migrate --major ||
        die "the migration has failed. Don't start the old programs. Correct the cause and run this again, or go back: see $UPGRADE_PAGE"
    start_stack
    dump=${dump:-$earlier_dump}
    if [ -n "$dump" ]; then
        echo "Upgraded to 2.0. To go back, you need $dump. It has the data of all users, so delete it once you are sure."
    else
        echo "Upgraded to 2.0. To go back, you need your backup from before the upgrade."
    fi
}

# count_containers SERVICE: also the stopped ones, which an interrupted upgrade leaves, but not those of `compose run`
count_containers() {
    compose ps -a --format '{{.Labels}}' "$1" | awk '/com.docker.compose.oneoff=False/ { count++ } END { print count + 0 }'
}

# Recreates all containers, so that each has this version's configuration files
start_stack() {
    local service count scales=()
    for service in gateway worker; do
        count=$(count_containers "$service")
        ((count == 0)) || scales+=(--scale "$service=$count")
    done
    echo "Starting the stack."
    compose up -d --force-recreate --wait ${scales[@]+"${scales[@]}"} ||
        die "the database is migrated, but the stack hasn't started. See 'docker compose logs', and run this again"
    [ -z "$(stack_variable SHARED_ADDRESS)" ] || echo "Now upgrade the workers on other machines: see docs/operations/more-workers.md#changes."
}
