# One Kafka broker with kcoord as its sidecar, for clients on this machine. See ../README.md.
name: kcoord

services:
  kafka:
    image: apache/kafka:4.4.0
    environment:
      # The broker advertises kcoord's addresses. Over INTERNAL, it asks kcoord whether a write belongs to a transaction.
      KAFKA_ADVERTISED_LISTENERS: &advertised CLIENTS://127.0.0.1:9092,INTERNAL://kcoord:9091

      # The other settings are usual for a single broker.
      KAFKA_NODE_ID: "1"
      KAFKA_PROCESS_ROLES: broker,controller
      KAFKA_LISTENERS: CLIENTS://kafka:19092,INTERNAL://kafka:29092,CONTROLLER://kafka:29093
      KAFKA_LISTENER_SECURITY_PROTOCOL_MAP: CLIENTS:PLAINTEXT,INTERNAL:PLAINTEXT,CONTROLLER:PLAINTEXT
      KAFKA_INTER_BROKER_LISTENER_NAME: INTERNAL
      KAFKA_CONTROLLER_LISTENER_NAMES: CONTROLLER
      KAFKA_CONTROLLER_QUORUM_VOTERS: 1@kafka:29093
      KAFKA_OFFSETS_TOPIC_REPLICATION_FACTOR: "1"
      KAFKA_TRANSACTION_STATE_LOG_REPLICATION_FACTOR: "1"
      KAFKA_TRANSACTION_STATE_LOG_MIN_ISR: "1"
      KAFKA_LOG_DIRS: /var/lib/kafka/data
      CLUSTER_ID: a2Nvb3JkLWV4YW1wbGUtMQ
    volumes:
      - kafka-data:/var/lib/kafka/data

  kcoord:
    image: kcoord:dev
    pull_policy: never # build it with "make image", and load it
    restart: unless-stopped
    depends_on:
      - kafka # kcoord itself waits until the broker responds
    environment:
      KCOORD_UPSTREAM: kafka:19092
      KCOORD_LISTENER_NAME_INTERNAL_UPSTREAM: kafka:29092
      KCOORD_LISTENERS: CLIENTS://0.0.0.0:9092,INTERNAL://0.0.0.0:9091
      KCOORD_ADVERTISED_LISTENERS: *advertised
      KCOORD_LISTENER_SECURITY_PROTOCOL_MAP: CLIENTS:PLAINTEXT,INTERNAL:PLAINTEXT
      KCOORD_ADMIN: 127.0.0.1:9094 # only for commands inside the container
      KCOORD_DATA: /var/lib/kcoord
    ports:
      - 127.0.0.1:9092:9092
    volumes:
      - kcoord-data:/var/lib/kcoord

volumes:
  kafka-data:
  kcoord-data:
