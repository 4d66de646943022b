#!/bin/sh
# Makes MinIO's two buckets, and the account of gateways and workers with the rights in minio-policy.json. Safe to run again, as after
# the password has changed. Needs MinIO's client, mc, and in the environment:
#   MC_HOST_minio        https://KEY:SECRET@HOST:PORT, with an administrator's keys
#   app_minio_password   the account's secret key
#   SOURCES              the setting, if any: the account may also read each s3://BUCKET/PREFIX in it
set -eu

# MinIO's image has neither sed nor grep.
policy() {
    own=$(cat "$(dirname "$0")/minio-policy.json")
    printf %s "${own%]*}"
    rest=${SOURCES:-}
    while [ "$rest" != "${rest#*[sS]3://}" ]; do
        rest=${rest#*[sS]3://}
        # JSON, or NAME=ORIGIN with commas between.
        case $SOURCES in *'{'*) place=${rest%%\"*} ;; *) place=${rest%%[\"\',\;[:cntrl:]]*} ;; esac
        place=${place%"${place##*[! ]}"}
        place=${place%/}
        printf ',{"Effect":"Allow","Action":["s3:ListBucket","s3:GetBucketLocation"],"Resource":["arn:aws:s3:::%s"]}' "${place%%/*}"
        printf ',{"Effect":"Allow","Action":["s3:GetObject"],"Resource":["arn:aws:s3:::%s/*"]}' "$place"
    done
    echo ']}'
}

file=${TMPDIR:-/tmp}/image-processor-policy-$$.json
(set -C && policy > "$file")
trap 'rm -f "$file"' EXIT

mc mb --ignore-existing minio/raw-images minio/processed-images
mc admin policy create minio image-processor "$file"
# Other users of the machine can read a command line.
printf '%s\n' image_processor_app "${app_minio_password:?}" | mc admin user add minio
# To attach a policy twice is an error.
case $(mc admin user info minio image_processor_app) in
    *image-processor*) ;;
    *) mc admin policy attach minio image-processor --user image_processor_app ;;
esac
