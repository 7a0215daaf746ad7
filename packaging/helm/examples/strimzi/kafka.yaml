# Copy the marked lines into your Kafka resource, each at its step of docs/operate/strimzi.md.
spec:
  kafka:
    listeners:
      - name: tls
        port: 9093
        type: internal
        tls: true
        authentication: {type: scram-sha-512}
        # Step 4
        networkPolicyPeers:
          - podSelector: {matchLabels: {app.kubernetes.io/name: kcoord}}
    config:
      # Step 5
      transaction.partition.verification.enable: false
