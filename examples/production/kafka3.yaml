data: /var/lib/kcoord
properties: /etc/kafka/server.properties
admin: 127.0.0.1:9094
admin.tokens.file: /etc/kcoord/tokens
http: 0.0.0.0:9095

# For clients. The listener has the name of the broker's listener.
listeners: CLIENT://0.0.0.0:9193
advertised.listeners: CLIENT://kafka3.example.com:9193
listener.security.protocol.map: CLIENT:SASL_SSL
ssl.keystore.location: /etc/kafka/broker.p12
ssl.keystore.password: KEYSTORE_PASSWORD

# This machine's broker, and kcoord's account.
upstream: kafka3.example.com:9093
upstream.security.protocol: SASL_SSL
upstream.ssl.truststore.location: /etc/kafka/ca.crt
upstream.sasl.mechanism: SCRAM-SHA-512
upstream.sasl.username: kcoord
upstream.sasl.password: ACCOUNT_PASSWORD

# The quorum.
quorum.node.id: 3
quorum.listen: 0.0.0.0:9096
quorum.advertise: kafka3.example.com:9096
quorum.bootstrap.servers: kafka1.example.com:9096,kafka2.example.com:9096,kafka3.example.com:9096
quorum.auto.join.enable: true
quorum.ssl.keystore.location: /etc/kcoord/node.pem
quorum.ssl.truststore.location: /etc/kcoord/quorum-ca.pem
quorum.node.principals: User:CN=kafka1.example.com;User:CN=kafka2.example.com;User:CN=kafka3.example.com

# The brokers stay the coordinators until you remove these lines.
broker.groups: .*
broker.transactional.ids: .*
