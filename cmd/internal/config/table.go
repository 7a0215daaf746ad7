package config

import (
	"math"
	"regexp"
	"slices"
	"time"
)

// table contains all keys in the order of the documentation. Kafka's keys have the defaults and limits of Apache Kafka
// 4.4.0.
var table = func() []Key {
	all := slices.Concat(ownKeys(), sidecarKeys(), legacyCommitKeys(), legacyClientKeys(), securityKeys(), sslKeys(), quorumKeys(), kafkaKeys())
	for i := range all {
		all[i].Reloads, all[i].limit = slices.Contains(reloadable, all[i].Name), limits[all[i].Name]
		all[i].Allowed += all[i].unitsHint()
	}
	return all
}()

// reloadable lists the keys that can change while kcoord runs.
var reloadable = []string{
	lagRulesName,
	"log.level", "shutdown.timeout.ms", "topics.refresh.interval.ms", "topics.max.age.ms",
	"socket.request.max.bytes", "connections.max.idle.ms", "max.connections", "max.connections.per.ip", "max.connections.per.ip.overrides",
	"group.min.session.timeout.ms", "group.max.session.timeout.ms", "group.initial.rebalance.delay.ms", "group.max.size",
	"group.members.max.bytes", "offset.metadata.max.bytes", "offsets.retention.minutes", "offsets.retention.check.interval.ms",
	"transaction.offset.commit.legacy", "transaction.offset.commit.legacy.groups", "legacy.clients", "legacy.clients.ids",
	"authorization.cache.allow.ms", "authorization.cache.deny.ms", "authentication.timeout.ms", "sasl.server.max.receive.size",
	"upstream.sasl.password", "upstream.sasl.jaas.config", "upstream.sasl.oauthbearer.client.credentials.client.secret",
	"broker.groups", "broker.transactional.ids",
	"quorum.bootstrap.servers", "quorum.node.principals", "offsets.mirror.enable", "offsets.mirror.interval.ms", "offsets.mirror.groups.per.second",
	"history.retention.ms", "history.max.bytes", "history.sample.interval.ms",
	"group.consumer.session.timeout.ms", "group.consumer.min.session.timeout.ms", "group.consumer.max.session.timeout.ms",
	"group.consumer.heartbeat.interval.ms", "group.consumer.min.heartbeat.interval.ms", "group.consumer.max.heartbeat.interval.ms",
	"group.consumer.assignment.interval.ms", "group.consumer.min.assignment.interval.ms", "group.consumer.max.assignment.interval.ms",
	"group.consumer.max.size", "group.consumer.assignors", "group.consumer.migration.policy", "group.consumer.regex.refresh.interval.ms",
	"transaction.max.timeout.ms", "transactional.id.expiration.ms",
}

// limits lists Kafka's settings that restrict clients, each with a rule for which of two values is more generous: see brokers.go.
// It omits settings such as intervals, for which no value is more generous. It also omits the limits on the number of
// connections, because a broker sees all of kcoord's clients as one client.
var limits = map[string]limit{
	"transaction.max.timeout.ms":     higher(highest),
	"transactional.id.expiration.ms": retention("Transactional ids expire only after 24 days"),
	"offsets.retention.minutes":      retention("No offset expires"),
	"offset.metadata.max.bytes":      higher(highest),

	"group.min.session.timeout.ms": lower("1"),
	"group.max.session.timeout.ms": higher(highest),
	"group.max.size":               higher(""),

	"group.consumer.session.timeout.ms":         higher(""),
	"group.consumer.min.session.timeout.ms":     lower(""),
	"group.consumer.max.session.timeout.ms":     higher(""),
	"group.consumer.min.heartbeat.interval.ms":  lower(""),
	"group.consumer.max.heartbeat.interval.ms":  higher(""),
	"group.consumer.min.assignment.interval.ms": lower(""),
	"group.consumer.max.assignment.interval.ms": higher(""),
	"group.consumer.max.size":                   higher(""),

	"socket.request.max.bytes":     higher(""),
	"sasl.server.max.receive.size": higherOrNone(),
	"connections.max.idle.ms":      higherOrNone(),

	assignorsKey:                            allowing(allAssignors),
	"group.consumer.migration.policy":       allowing(migrations),
	"group.coordinator.rebalance.protocols": allowing(only("consumer")),
	"transaction.two.phase.commit.enable":   allowing(only("true")),
}

// notShared lists Kafka's keys that kcoord does not compare with the brokers' values.
var notShared = []string{"node.id", "num.partitions", "auto.create.topics.enable"}

// byName contains all keys by their names.
var byName = func() map[string]*Key {
	m := make(map[string]*Key, len(table))
	for i := range table {
		m[table[i].Name] = &table[i]
	}
	return m
}()

// ascending lists pairs of keys. The value of the first one must not be higher than that of the second one.
var ascending = [][2]string{
	{"group.min.session.timeout.ms", "group.max.session.timeout.ms"},
	{"group.consumer.min.session.timeout.ms", "group.consumer.session.timeout.ms"},
	{"group.consumer.session.timeout.ms", "group.consumer.max.session.timeout.ms"},
	{"group.consumer.min.heartbeat.interval.ms", "group.consumer.heartbeat.interval.ms"},
	{"group.consumer.heartbeat.interval.ms", "group.consumer.max.heartbeat.interval.ms"},
	{"group.consumer.min.assignment.interval.ms", "group.consumer.assignment.interval.ms"},
	{"group.consumer.assignment.interval.ms", "group.consumer.max.assignment.interval.ms"},
}

func ownKeys() []Key {
	return []Key{
		address("listen", "127.0.0.1:9092", func(c *Config) *string { return &c.Listen },
			"The address that Kafka clients connect to. Port 0 chooses a free port."),
		address("advertise", "", func(c *Config) *string { return &c.Advertise },
			"The address that kcoord gives to clients. Empty: the value of `listen`."),
		address("admin", "", func(c *Config) *string { return &c.Admin },
			"The address of the gRPC admin API. An address other than loopback needs `admin.tokens.file` or mutual TLS. Empty: off. The default for `dev` and `watch` is `127.0.0.1:9094`."),
		address("http", "", func(c *Config) *string { return &c.HTTP },
			"The address of the page, `/metrics`, `/livez`, `/readyz` and `/debug/pprof/`. Empty: off. If it is not set, `dev` and `watch` serve only the page, on a free loopback port."),
		boolean("http.page.enable", true, func(c *Config) *bool { return &c.HasPage },
			"Serve the page. It needs `admin`, and has the access rules of the admin API."),
		text("data", "a path", func(c *Config) *string { return &c.Data },
			"The data folder. `serve` and `watch` require it. `dev` uses a temporary folder if it is empty."),
		text("cluster.id", "an id or empty", func(c *Config) *string { return &c.ClusterID },
			"The id of the Kafka cluster that the data folder belongs to. Empty: the first cluster that kcoord serves from this folder. kcoord refuses to serve "+
				"any other cluster. To keep the offsets for a new cluster, set its id here."),
		upstream("The broker that `kcoord serve` forwards requests to. In gateway mode and for `watch`: one or more brokers of the cluster. `dev` has its own broker. The short form of this key is `upstream`."),
		ports("gateway.listen", func(c *Config) *Ports { return &c.GatewayListen },
			"Turns on gateway mode: one address for each broker, by node id, such as `1=0.0.0.0:9101,2=0.0.0.0:9102`. "+
				"`*=0.0.0.0:9200` covers all other brokers: broker 7 gets port 9207. "+
				"Brokers without a port are hidden from clients, and `/readyz` and the log name them. Empty: kcoord serves one broker, which advertises kcoord's address."),
		ports("gateway.advertise", func(c *Config) *Ports { return &c.GatewayAdvertise },
			"The address that kcoord gives to clients for each broker, if it differs from `gateway.listen`, for example behind a port mapping. "+
				"Brokers that are not listed have the address of `gateway.listen`. If its host is 0.0.0.0, clients get the host that they connected to. In a quorum, they get the host of `advertise` if that is set."),
		choice("log.level", func(c *Config) *string { return &c.LogLevel },
			"The lowest level that is logged. Audit lines about changes are always logged.", "info", "trace", "debug", "warn", "error"),
		choice("log.format", func(c *Config) *string { return &c.LogFormat },
			"The format of log lines. `auto` is `console` if stderr is a terminal, and `json` otherwise.", "auto", "console", "json"),
		choice("metrics.group.lag", func(c *Config) *string { return &c.GroupLag },
			"How detailed the lag metrics are. `topics` gives a series for each group and topic, `partitions` adds one for each partition, and `off` gives none.", "topics", "partitions", "off"),
		lagRulesKey(),
		boolean("lag.seconds.enable", true, func(c *Config) *bool { return &c.HasLagSeconds },
			"Computes the lag in seconds for the metrics, the commands and the page. With false, these show only the lag in records, "+
				"and kcoord does not read records to learn their age."),
		duration("shutdown.timeout.ms", 10_000, 0, maxInt32, func(c *Config) *time.Duration { return &c.ShutdownTimeout },
			"How long kcoord waits for requests in flight after SIGTERM or SIGINT. A second signal ends the process at once."),
		duration("topics.refresh.interval.ms", 1_000, 10, maxInt32, func(c *Config) *time.Duration { return &c.TopicsRefresh },
			"How often kcoord asks the broker for its list of topics. It asks less often if the list takes more than a second. The default of `kcoord watch` is 5000."),
		duration("topics.max.age.ms", 300_000, 10, maxInt32, func(c *Config) *time.Duration { return &c.TopicsMaxAge },
			"How long kcoord uses the last list of topics to check commits while the broker cannot be reached."),
		integer("group.members.max.bytes", 256<<20, 1<<20, math.MaxInt, func(c *Config) *int { return &c.Group.MaxMemberBytes },
			"The memory for the metadata and assignments of all group members. When it is used up, members that need more get COORDINATOR_NOT_AVAILABLE and retry."),
		integer("idle.memory.max.bytes", 0, 0, math.MaxInt, func(c *Config) *int { return &c.IdleMemory },
			"The memory for groups that have no members, and for transactional ids that have no open transaction. When it is used up, kcoord evicts the least recently used ones, "+
				"and reads them from disk at their next use. 0 means a quarter of the memory that the process may use: the lowest of its cgroup's limit, `GOMEMLIMIT` and the machine's memory. "+
				"If memory is short, kcoord uses less."),
		pattern("broker.groups", func(c *Config) **regexp.Regexp { return &c.BrokerGroups },
			"A regular expression for the new groups that the broker coordinates instead of kcoord. It must match the whole name, so `.*` means all new groups. Groups that kcoord has stored stay with kcoord, "+
				"and groups that only the broker has always stay there. `dev` owns all groups. "+
				"Whatever this setting says, all new groups stay with the broker after `kcoord groups give-back '.*'`. A new sidecar with `sidecar.takes.port` begins that way too. `kcoord groups take '.*'` hands them to kcoord."),
		pattern("broker.transactional.ids", func(c *Config) **regexp.Regexp { return &c.BrokerTxns },
			"Like `broker.groups`, for new transactional ids. A transaction of the broker can only commit offsets to groups of the broker."),
		boolean("watch.enable", true, func(c *Config) *bool { return &c.WatchesBroker },
			"Lets `serve` watch the groups that the broker owns, so that they have a history, lag metrics and findings. `watch` always does that."),
		boolean("offsets.mirror.enable", true, func(c *Config) *bool { return &c.Mirror.Enabled },
			"Copies the committed offsets of kcoord's groups to the broker, in the background. Tools that read `__consumer_offsets` need the copy, and so does "+
				"a kcoord that replaces a lost one. With false, the copy becomes stale. `dev` has no mirror."),
		duration("offsets.mirror.interval.ms", 1_000, 10, maxInt32, func(c *Config) *time.Duration { return &c.Mirror.Interval },
			"How long the mirror collects the changes of a group before it sends them to the broker."),
		integer("offsets.mirror.groups.per.second", 250, 1, maxInt32, func(c *Config) *int { return &c.Mirror.Rate },
			"How many groups the mirror may write to the broker per second. The limit does not apply to kcoord's commands. A large group counts once for each 100 offsets. If more groups change, the broker's copy falls behind."),
		boolean("history.enable", true, func(c *Config) *bool { return &c.History.Enabled },
			"Records the history of offsets, rebalances and fences. With false, kcoord adds nothing, and the existing history expires."),
		duration("history.retention.ms", 2_592_000_000, 1_000, 100*365*86_400_000, func(c *Config) *time.Duration { return &c.History.Retention },
			"How long the history keeps an entry."),
		integer("history.max.bytes", 1<<30, 64<<10, math.MaxInt, func(c *Config) *int { return &c.History.MaxBytes },
			"The disk space for the history. When it is used up, kcoord trims the largest histories first: their samples and rebalances, and then their resets and deletions."),
		duration("history.sample.interval.ms", 0, 0, maxInt32, func(c *Config) *time.Duration { return &c.History.SampleInterval },
			"How often the history samples the offsets of groups that have committed. 0 means a minute, and two seconds for `dev`. "+
				"kcoord samples about 250 groups a second, so a round can take longer than the interval."),
		boolean("transaction.stale.connection.fencing", true, func(c *Config) *bool { return &c.Txn.FenceStale },
			"Keeps a delayed request from ending the wrong transaction. kcoord refuses EndTxn, AddPartitionsToTxn, AddOffsetsToTxn and TxnOffsetCommit (up to version 4) "+
				"if the producer has a newer connection. The older connection is closed. This applies only to Java, librdkafka, franz-go, sarama and aiokafka if they report their default names. Set it to false if a proxy between clients and kcoord reorders connections. Applications in which one "+
				"producer ends the transaction of another, such as Flink, may have to reconnect once; false avoids this."),
		integer("transaction.version", 2, 1, 2, func(c *Config) *int16 { return &c.Txn.TransactionVersion },
			"The highest `transaction.version` that kcoord uses. With 2, the producer epoch grows with each transaction, and Produce adds partitions "+
				"to the transaction (KIP-890). With 1, new producers use version 1, and running franz-go producers keep version 2 until they restart."),
	}
}

func kafkaKeys() []Key {
	keys := append(connectionKeys(), []Key{
		integer("socket.request.max.bytes", 104857600, 1, maxInt32, func(c *Config) *int { return &c.MaxRequestBytes },
			"The largest request in bytes. A larger one closes its connection."),
		integer("node.id", -1, -1, maxInt32, func(c *Config) *int { return &c.NodeID },
			"The broker's node id. kcoord uses the same id towards clients. -1: kcoord asks the broker."),
		// Classic groups.
		duration("group.min.session.timeout.ms", 6_000, minInt32, maxInt32, func(c *Config) *time.Duration { return &c.Group.MinSessionTimeout },
			"The shortest session timeout that a member of a classic group can request."),
		duration("group.max.session.timeout.ms", 1_800_000, minInt32, maxInt32, func(c *Config) *time.Duration { return &c.Group.MaxSessionTimeout },
			"The longest session timeout that a member of a classic group can request."),
		duration("group.initial.rebalance.delay.ms", 3_000, minInt32, maxInt32, func(c *Config) *time.Duration { return &c.Group.InitialRebalanceDelay },
			"How long an empty group waits for more members before its first rebalance. The default for `dev` is 0."),
		integer("group.max.size", maxInt32, 1, maxInt32, func(c *Config) *int { return &c.Group.MaxSize },
			"The highest number of members in a classic group."),
		// Offsets.
		integer("offset.metadata.max.bytes", 4096, minInt32, maxInt32, func(c *Config) *int { return &c.Group.MetadataMaxChars },
			"The longest metadata of a committed offset, in UTF-16 units like in Kafka."),
		duration("offsets.retention.minutes", 10080, 1, maxInt32, func(c *Config) *time.Duration { return &c.Group.Retention },
			"How long offsets are kept after their last commit, or after the last member has left the group (KIP-211)."),
		duration("offsets.retention.check.interval.ms", 600_000, 1, math.MaxInt64, func(c *Config) *time.Duration { return &c.Group.RetentionCheckInterval },
			"How often expired offsets are removed."),
		integer("offsets.topic.num.partitions", 50, 1, 16384, func(c *Config) *int { return &c.Shards },
			"The number of shards for groups. It cannot be changed after the data folder was first used."),
		// The embedded broker of kcoord dev.
		integer("num.partitions", 1, 1, maxInt32, func(c *Config) *int { return &c.NumPartitions },
			"Only for `dev`: the default number of partitions of a new topic."),
		boolean("auto.create.topics.enable", true, func(c *Config) *bool { return &c.AutoCreateTopics },
			"Only for `dev`: creates a topic when a client first uses it."),
	}...)
	keys = append(keys, consumerGroupKeys()...)
	keys = append(keys, transactionKeys()...)
	for i := range keys {
		keys[i].Kafka = true
	}
	return keys
}

func transactionKeys() []Key {
	return []Key{
		integer("transaction.state.log.num.partitions", 50, 1, 16384, func(c *Config) *int { return &c.TxnShards },
			"The number of shards for transactional ids. It cannot be changed after the data folder was first used."),
		duration("transaction.max.timeout.ms", 900_000, 1, maxInt32, func(c *Config) *time.Duration { return &c.Txn.MaxTimeout }, "The longest transaction timeout that a producer can request."),
		duration("transaction.abort.timed.out.transaction.cleanup.interval.ms", 10_000, 1, maxInt32, func(c *Config) *time.Duration { return &c.Txn.AbortInterval }, "How often timed-out transactions are aborted."),
		duration("transaction.remove.expired.transaction.cleanup.interval.ms", 3_600_000, 1, maxInt32, func(c *Config) *time.Duration { return &c.Txn.RemoveInterval }, "How often expired transactional ids are removed."),
		duration("transactional.id.expiration.ms", 604_800_000, 1, maxInt32, func(c *Config) *time.Duration { return &c.Txn.Expiration }, "How long a transactional id is kept after its last transaction."),
		boolean("transaction.two.phase.commit.enable", false, nil, "Allows transactions without a timeout (KIP-939)."),
	}
}
