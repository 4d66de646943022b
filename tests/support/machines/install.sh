#!/usr/bin/env bash
# Installs the programs of `scripts/chaos --machines 3`, once, and prints a PATH that has them.
# shellcheck disable=SC2034 # the parts of scripts/services use these variables
set -euo pipefail
cd "$(dirname "$0")/../../.."
HERE=$PWD/scripts SHIFT=0
ETCD_VERSION=3.4.16 PATRONI_VERSION=4.1.5

say() { printf '%s\n' "$*"; }
die() { say "$*" >&2 && exit 1; }
# shellcheck source=/dev/null
. "$HERE/lib/services-process.sh"
# shellcheck source=/dev/null
. "$HERE/lib/services-install.sh"

for name in postgres redis rabbitmq minio; do
  mkdir -p "$STATE/$name"
  "prepare_$name"
done
etcd=$(scripts/conda_forge etcd $ETCD_VERSION)
patroni=$CACHE/patroni-$PATRONI_VERSION
if [ ! -e "$patroni/installed" ]; then
  .venv/bin/python -m venv --clear "$patroni" >&2
  "$patroni/bin/pip" install --quiet --disable-pip-version-check "patroni[etcd3,psycopg3]==$PATRONI_VERSION" >&2
  touch "$patroni/installed"
fi
say "$etcd:$patroni/bin:$PROGRAMS"
