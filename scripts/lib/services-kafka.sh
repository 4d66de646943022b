#!/usr/bin/env bash
# Kafka as a process of this machine: one node, from the libraries that Maven has. Sourced by scripts/services.

KAFKA_VERSION=4.3.1
KAFKA=$CACHE/kafka-$KAFKA_VERSION
KAFKA_PORT=$((9092 + SHIFT)) KAFKA_CONTROLLER_PORT=$((9093 + SHIFT))

# A subshell, which ends the lock. Several sets of services share the libraries.
prepare_kafka() (
  log=$STATE/kafka/fetch.log new=$CACHE/build/kafka
  exec 9> "$KAFKA.lock"
  flock 9
  if [ -d "$KAFKA" ]; then return 0; fi
  say "kafka: fetching $KAFKA_VERSION with Maven, once (log in $log)"
  rm -rf "$new"
  mkdir -p "$new"
  cat > "$new/pom.xml" << POM
<project>
  <modelVersion>4.0.0</modelVersion><groupId>image-processor</groupId><artifactId>kafka</artifactId><version>1</version>
  <dependencies>
    <dependency><groupId>org.apache.kafka</groupId><artifactId>kafka_2.13</artifactId><version>$KAFKA_VERSION</version></dependency>
    <dependency><groupId>org.slf4j</groupId><artifactId>slf4j-simple</artifactId><version>1.7.36</version></dependency>
  </dependencies>
</project>
POM
  (cd "$new" && mvn -B -ntp "$MAVEN_COPY-dependencies" "-DoutputDirectory=$new/libs") > "$log" 2>&1 < /dev/null || {
    log_end "$log" >&2
    die "kafka: it could not be fetched: see $log"
  }
  mv "$new/libs" "$KAFKA"
  rm -rf "$new"
)

launch_kafka() {
  local dir=$STATE/kafka options
  # The first compiler stage alone and the simple collector: a quicker start, and less memory.
  local java=("${JAVA_HOME:+$JAVA_HOME/bin/}java" -Xms128m -Xmx384m -XX:TieredStopAtLevel=1 -XX:+UseSerialGC -cp "$KAFKA/*")
  cat > "$dir/server.properties" << CONF
process.roles=broker,controller
node.id=1
controller.quorum.voters=1@127.0.0.1:$KAFKA_CONTROLLER_PORT
controller.listener.names=CONTROLLER
listeners=PLAINTEXT://127.0.0.1:$KAFKA_PORT,CONTROLLER://127.0.0.1:$KAFKA_CONTROLLER_PORT
log.dirs=$dir/data
log.cleaner.dedupe.buffer.size=2097152
auto.create.topics.enable=false
offsets.topic.replication.factor=1
offsets.topic.num.partitions=1
group.initial.rebalance.delay.ms=0
${KAFKA_PROPERTIES:-}
CONF
  if [ ! -f "$dir/data/meta.properties" ]; then
    read -ra options <<< "${KAFKA_FORMAT_OPTIONS:-}"
    "${java[@]}" kafka.tools.StorageTool format -t aW1hZ2UtcHJvY2Vzc29yIQ -c "$dir/server.properties" "${options[@]}" \
      > "$dir/format.log" 2>&1 9>&- || {
      log_end "$dir/format.log" >&2
      die "kafka: its folder could not be formatted: see $dir/format.log"
    }
  fi
  spawn kafka "$dir" "${java[@]}" kafka.Kafka "$dir/server.properties"
}
ready_kafka() { grep -qs 'Kafka Server started' "$STATE/kafka/log" && port_taken "$KAFKA_PORT"; }
