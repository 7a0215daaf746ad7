package config

import (
	"fmt"
	"io"
	"slices"
	"strings"
)

// Document writes the text of docs/reference/configuration.md to w.
func Document(w io.Writer) error {
	d := document{w: w}
	d.line("<!-- Generated from the table in cmd/internal/config/table.go: go test ./cmd/internal/config -update -->")
	d.line("# Settings")
	d.line("")
	d.line("kcoord reads settings from these places. If a setting is in several of them, the first one wins:")
	d.line("")
	d.line("1. The command line: `--set group.max.size=20`. The most common settings have flags of their own: `--listen`, `--advertise`,")
	d.line("   `--admin`, `--http`, `--data`, `--upstream`, `--log-level` and `--log-format`.")
	d.line("2. The environment: `KCOORD_GROUP_MAX_SIZE=20`. If you export `KCOORD_ADMIN` for the commands, it also applies to a server that you")
	d.line("   start in that shell. kcoord warns if this variable overrides a file.")
	d.line("3. A YAML file, named by `--config` or `KCOORD_CONFIG`: `group.max.size: 20`. Keys can be nested. The key `properties` can name a")
	d.line("   properties file (see 4).")
	d.line("4. A file in Kafka's format, named by `--properties` or `KCOORD_PROPERTIES`: `group.max.size=20`. You can use the broker's own")
	d.line("   `server.properties`. kcoord ignores settings that only concern the broker or its plugins, and logs their names.")
	d.line("")
	d.line("`kcoord config explain KEY` describes a setting, with its value, its source, and the allowed values. With `-o wide` and no KEY, it shows all settings.")
	d.line("")
	d.line("kcoord does not start if a value is not allowed, or if a key is unknown. An unknown key in the environment or in the broker's file is")
	d.line("an error only if it looks misspelt. In YAML, paths are relative to the file's folder. kcoord does not expand variables, but")
	d.line("properties files can use Kafka's config providers `env`, `file` and `dir`. All files have [limits of size and nesting](limits.md).")
	d.line("In YAML, `${properties:KEY}` stands for the value of that key in the properties file, such as the broker's `ssl.keystore.password`. It must be the setting's whole value.")
	d.line("If KEY begins with `listener.name.NAME.` and the file lacks it, kcoord looks up KEY without that prefix. If the file lacks both, a setting with the same name as KEY keeps its default.")
	d.line("")
	d.line("Save files as UTF-8, or as UTF-16 with a byte order mark. In YAML, put quotes around a value that begins with `*`.")
	d.line("")
	d.line("Durations and sizes can have units: `history.retention.ms: 30d`, `history.max.bytes: 2GiB`. Durations take `ms`, `s`, `m`, `h`, `d` and `w`.")
	d.line("Sizes take `KiB`, `MiB`, `GiB` and `TiB`, or `kB`, `MB`, `GB` and `TB` for powers of 1000. Keep units out of a file that a broker reads too.")
	d.line("")
	d.line("In YAML, you can write each comma-separated setting as a YAML list. That includes the patterns of `broker.groups` and `broker.transactional.ids`. A list of pairs, such as")
	d.line("`lag.rules`, can also be a map.")
	d.line("")
	d.line("Marks in the tables:")
	d.line("")
	d.line("- ↻ `kcoord config reload` applies this setting without a restart. SIGHUP does the same, but reports the result only in the log.")
	d.line("- ↑ ↓ If you do not set it, kcoord takes a higher (↑) or lower (↓) value [from the brokers](#limits-follow-the-brokers).")
	d.line("- ° kcoord validates this setting, but it has no effect.")
	d.line("- † This is a secret. Errors, logs and `kcoord config explain` show `[hidden]`. Do not use `--set` for it: `ps` shows the command line.")
	d.line("")
	d.limits()
	d.line("## kcoord's own settings")
	d.ownSection(slices.Concat(ownKeys(), sidecarKeys(), legacyCommitKeys(), legacyClientKeys()),
		"http.page.enable", "log.format", "shutdown.timeout.ms", "topics.refresh.interval.ms", "topics.max.age.ms",
		"idle.memory.max.bytes", "watch.enable", "offsets.mirror.interval.ms", "history.sample.interval.ms",
		"transaction.stale.connection.fencing", "transaction.version")
	d.security()
	d.line("")
	d.line("## Settings of a quorum")
	d.line("")
	d.line("[A quorum](../operate/quorum.md) uses Kafka's names without `controller.`, and has shorter timeouts. kcoord ignores `controller.quorum.*` in a")
	d.line("properties file, because the file may be the broker's.")
	d.ownSection(quorumKeys(), "quorum.election.timeout.ms", "quorum.request.timeout.ms", "quorum.snapshot.max.bytes.per.second")
	d.line("")
	d.line("## Kafka's settings")
	d.line("")
	d.line("Names, defaults and limits are the same as in Apache Kafka 4.4.0.")
	d.kafkaSection(kafkaKeys(), "max.connections", "node.id", "group.initial.rebalance.delay.ms", "offsets.topic.num.partitions", "num.partitions",
		"auto.create.topics.enable", "group.coordinator.rebalance.protocols", "group.consumer.assignors", "transaction.state.log.num.partitions")
	d.line("")
	d.line("## Settings of single groups")
	d.line("")
	d.line("A group with `group.protocol=consumer` can have its own `consumer.session.timeout.ms`, `consumer.heartbeat.interval.ms` and")
	d.line("`consumer.assignment.interval.ms`. Set them with `kafka-configs.sh --entity-type groups`. The brokers store them, and need Kafka 4.0")
	d.line("or later for that. kcoord reads them with [its account](../operate/security.md#grant-its-rights).")
	d.line("")
	d.line("kcoord keeps the values within its own `group.consumer.min.*` and `group.consumer.max.*`.")
	return d.err
}

type document struct {
	w   io.Writer
	err error
}

func (d *document) line(s string) {
	if d.err == nil {
		_, d.err = fmt.Fprintln(d.w, s)
	}
}

func (d *document) limits() {
	d.line("## Limits follow the brokers")
	d.line("")
	d.line("If you do not set a limit or a retention time, `kcoord serve` compares its default with the values of all")
	d.line("brokers, and takes the least strict one. A value that you set always applies, even if it comes from `--properties`. `kcoord dev` uses the defaults.")
	d.line("")
	d.line("`kcoord check` and the log name each setting that differs from a broker's, with the value in effect and its source. They warn if")
	d.line("kcoord is stricter. `kcoord config explain` does not ask the brokers.")
	d.line("")
	d.line("kcoord follows a change at the brokers within 10 s, and a shorter retention time also applies to stored offsets. Until the brokers have answered,")
	d.line("kcoord accepts any timeout. Without DescribeConfigs on the cluster, it uses its default limits.")
	d.line("")
	d.line("If you have not set a retention time, and kcoord cannot read a broker's retention time, it assumes the longest possible one. No offset")
	d.line("expires then, and transactional ids expire after 24 days. `kcoord check` and the log warn about that.")
	d.line("")
}

func (d *document) security() {
	d.line("")
	d.line("## Security")
	d.line("")
	d.line("Put `listeners`, `advertised.listeners`, `listener.*`, `ssl.*` and `sasl.*` into the YAML file, the environment or the command line.")
	d.line("kcoord ignores them in a properties file, because the file may be the broker's.")
	d.line("")
	d.line("The prefix `listener.name.NAME.` sets `ssl.*`, `upstream`, `upstream.*`, `gateway.*` or `max.connections` for one listener. A key without the prefix applies")
	d.line("to all other listeners, except that `gateway.*` applies only to the first one.")
	d.ownSection(securityKeys(),
		"upstream.sasl.kerberos.service.name", "upstream.sasl.kerberos.principal", "upstream.sasl.kerberos.keytab",
		"upstream.sasl.client.callback.handler.class", "upstream.sasl.oauthbearer.token.endpoint.url",
		"upstream.sasl.oauthbearer.client.credentials.client.id", "upstream.sasl.oauthbearer.client.credentials.client.secret",
		"upstream.sasl.oauthbearer.scope", "upstream.sasl.oauthbearer.header.urlencode",
		"upstream.sasl.login.callback.handler.class", "upstream.issuer.validity.ms", "authorization.cache.allow.ms",
		"authorization.cache.deny.ms", "authentication.timeout.ms", "sasl.server.max.receive.size")
	d.line("")
	d.line("## TLS")
	d.line("")
	d.line("All uses of TLS have the same settings. The prefix of a setting selects the use:")
	d.line("")
	d.line("| Keys | Use |")
	d.line("|---|---|")
	d.line("| `ssl.*` | The listeners for Kafka clients |")
	d.line("| `upstream.ssl.*` | Connections to the brokers. The key store is that of kcoord's own account. There is no `client.auth` |")
	d.line("| `upstream.issuer.ssl.*` | The certificate authority that signs short-lived certificates for clients. Only `keystore.*` and `key.*` |")
	d.line("| `quorum.ssl.*` | The quorum port. It needs a key store and a trust store. `client.auth` is `required` by default. With `requested`, tools that use SASL need no certificate |")
	d.line("| `admin.ssl.*` | The admin API. A key store turns TLS on |")
	d.line("")
	d.line("kcoord reloads the files when they change. A change of the settings needs a restart.")
	d.kafkaSection(listenerSSL.keys("none", "requested", "required"), "ssl.key.location", "ssl.keystore.type", "ssl.truststore.type")
}

// section writes a table of keys.
func (d *document) section(keys []Key) {
	d.line("")
	d.line("| Key | Default | Description |")
	d.line("|---|---|---|")
	for _, key := range keys {
		k := byName[key.Name]
		def := ""
		if k.Default != "" {
			def = "`" + k.Default + "`"
		}
		d.line("| " + strings.Join([]string{markedName(k), def, k.Doc + choices(k)}, " | ") + " |")
	}
}

// kafkaSection writes a section about Kafka's keys. It describes only the keys in special, for which Kafka's documentation is not
// enough. It lists the other keys by name.
func (d *document) kafkaSection(keys []Key, special ...string) {
	isDescribed := func(name string) bool { return slices.Contains(special, name) }
	d.sectionAndList(keys, isDescribed, "These have Kafka's meaning, which `kcoord config explain KEY` describes:")
}

// ownSection writes a section about kcoord's keys. It lists the keys in rare only by name.
func (d *document) ownSection(keys []Key, rare ...string) {
	isDescribed := func(name string) bool { return !slices.Contains(rare, name) }
	d.sectionAndList(keys, isDescribed, "Few set-ups need these settings, which `kcoord config explain KEY` describes:")
}

// sectionAndList writes a table of the described keys, and then the names of the others below the given sentence.
func (d *document) sectionAndList(keys []Key, isDescribed func(name string) bool, sentence string) {
	var described []Key
	var names []string
	for _, key := range keys {
		if isDescribed(key.Name) {
			described = append(described, key)
		} else {
			names = append(names, markedName(byName[key.Name]))
		}
	}
	d.section(described)
	d.line("")
	d.line(sentence)
	d.line("")
	d.line(strings.Join(names, ",\n") + ".")
}

func markedName(k *Key) string {
	name := "`" + k.Name + "`"
	if k.Unsupported {
		name += " °"
	}
	if k.Secret {
		name += " †"
	}
	if k.Reloads {
		name += " ↻"
	}
	if k.canFollow() {
		name += map[string]string{"higher": " ↑", "lower": " ↓"}[k.limit.direction]
	}
	return name
}

// choices returns a sentence that lists the allowed values of a key. It returns "" if the key's description already mentions
// every value other than the default.
func choices(k *Key) string {
	isNew := func(word string) bool { return word != k.Default && !strings.Contains(k.Doc, "`"+word+"`") }
	if !slices.ContainsFunc(k.choices, isNew) {
		return ""
	}
	return " Values: " + strings.Join(k.choices, ", ") + "."
}
