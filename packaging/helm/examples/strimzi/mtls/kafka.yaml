# Copy the marked lines into your Kafka resource, each at its step of docs/operate/strimzi.md.
spec:
  kafka:
    listeners:
      - name: tls
        port: 9093
        type: internal
        tls: true
        # Before step 2, in place of `type: tls`. The listener then trusts the same clients as before, and kcoord's issuer.
        authentication:
          type: custom
          sasl: false
          listenerConfig:
            ssl.client.auth: required
            ssl.truststore.type: PEM
            ssl.truststore.certificates: ${strimzisecrets:my-cluster-trustbundle:clients-ca.crt} ${strimzienv:KCOORD_ISSUER}
        # Step 4
        networkPolicyPeers:
          - podSelector: {matchLabels: {app.kubernetes.io/name: kcoord}}
    config:
      # Step 5
      transaction.partition.verification.enable: false
    # Before step 2. If a KafkaNodePool of brokers has its own template, put the variable there.
    template:
      kafkaContainer:
        env:
          - name: KCOORD_ISSUER
            valueFrom: {secretKeyRef: {name: kcoord-issuer, key: tls.crt}}
