# The settings of kcoord. To turn one on, remove the # before its key.
# All settings: https://github.com/kcoord/kcoord/blob/main/docs/reference/configuration.md
#
#   Check them:  sudo -u kcoord kcoord check --config /etc/kcoord/kcoord.yaml
#   Apply them:  sudo systemctl restart kcoord
#
# For a watch, add --watch to the check, and use the unit kcoord-watch. It ignores the settings for Kafka clients.
#
# Only root and the group kcoord can read this folder, so it can hold passwords and key stores.

# The broker. For a gateway or a watch, list several brokers with commas.
upstream.bootstrap.servers: 127.0.0.1:9092

# The address for Kafka clients, and the address that they are told if it differs.
listen: 127.0.0.1:9192
#advertise: kc1.example.com:9192

# The admin API, for commands such as `kcoord groups list`. It admits root and the members of the group kcoord.
admin: 127.0.0.1:9094
# The page, /metrics, /livez and /readyz.
http: 127.0.0.1:9095

# The service always uses this folder. The setting is for commands such as `kcoord storage format`.
data: /var/lib/kcoord

# Read the coordinator's settings from the broker's own file. The user kcoord must be able to read it.
#properties: /etc/kafka/server.properties

# Begin as a mere proxy: these two lines leave all new groups and transactional ids to the broker. Without them, kcoord
# coordinates new groups at once, and refuses their transactional commits if these name no member.
# `kcoord groups member-check` lists such groups.
#broker.groups: .*
#broker.transactional.ids: .*

# Groups that may commit without a member. If an application is already refused, stop it before you add its group.
#transaction.offset.commit.legacy.groups: billing=allow,reports-.*=allow

#log.level: debug

# A gateway has one port for each broker. Here broker 1 gets port 9201, and so on.
#gateway.listen: "*=0.0.0.0:9200"
#gateway.advertise: "*=kc1.example.com:9200"

# A broker with TLS and SASL: the listener for clients, and the account of kcoord.
# Remove `listen` and `advertise`, because these listeners replace them.
#listeners: SASL_SSL://0.0.0.0:9193
#advertised.listeners: SASL_SSL://kc1.example.com:9193
#ssl.keystore.location: /etc/kcoord/server.p12
#ssl.keystore.password: SECRET
#upstream.security.protocol: SASL_SSL
#upstream.ssl.truststore.location: /etc/kcoord/broker-ca.pem
#upstream.sasl.mechanism: SCRAM-SHA-512
#upstream.sasl.username: kcoord
#upstream.sasl.password: SECRET

# A node of a quorum. Its id is the number in its host name, unless you set quorum.node.id. List all nodes in the same
# order everywhere. Before the first start, run this on all nodes:
#
#   sudo -u kcoord kcoord storage format --config /etc/kcoord/kcoord.yaml --cluster-id NAME --auto
#
#quorum.listen: 0.0.0.0:9096
#quorum.advertise: kc1.example.com:9096
#quorum.bootstrap.servers: kc1.example.com:9096,kc2.example.com:9096,kc3.example.com:9096
#quorum.auto.join.enable: true
#quorum.ssl.keystore.location: /etc/kcoord/node.pem
#quorum.ssl.truststore.location: /etc/kcoord/quorum-ca.pem
#quorum.node.principals: User:CN=kc1.example.com;User:CN=kc2.example.com;User:CN=kc3.example.com
