package config

import (
	"fmt"
	"io"
	"slices"
	"strings"
)

// Document writes the text of docs/configuration.md to w.
func Document(w io.Writer) error {
	d := document{w: w}
	d.line("<!-- Generated from the table in cmd/internal/config/table.go: go test ./cmd/internal/config -update -->")
	d.line("# Configuration")
	d.line("")
	d.line("kcoord reads settings from these places. If a setting is in several of them, the first one wins:")
	d.line("")
	d.line("1. The command line: `--set group.max.size=20`. The most common settings have flags of their own: `--listen`, `--advertise`,")
	d.line("   `--admin`, `--http`, `--data`, `--upstream`, `--log-level` and `--log-format`.")
	d.line("2. The environment: `KCOORD_GROUP_MAX_SIZE=20`.")
	d.line("3. A YAML file, named by `--config` or `KCOORD_CONFIG`: `group.max.size: 20`. Keys can be nested. The key `properties` can name a")
	d.line("   properties file (see 4).")
	d.line("4. A file in Kafka's format, named by `--properties` or `KCOORD_PROPERTIES`: `group.max.size=20`. You can use the broker's own")
	d.line("   `server.properties`. kcoord ignores settings that only concern the broker or its plugins, and logs their names.")
	d.line("")
	d.line("`kcoord config explain KEY` shows the value of a setting and where it comes from; without KEY, it shows all settings.")
	d.line("")
	d.line("kcoord does not start if a value is not allowed. An unknown key is treated according to its source:")
	d.line("")
	d.line("| Source | Unknown key | Key that looks misspelt |")
	d.line("|---|---|---|")
	d.line("| The command line, YAML, or a properties file only for kcoord | Error | Error |")
	d.line("| A `KCOORD_` variable | Warning | Error |")
	d.line("| The broker's properties file | Ignored | Warning; an error if the file also has settings that only kcoord knows |")
	d.line("")
	d.line("Files can be UTF-8, UTF-16 or Latin-1, with any line ends. A path can begin with `~/`, but not with a variable.")
	d.line("kcoord warns of values such as `$HOSTNAME`, and of `a,b` or `connect-*` where it expects a regular expression.")
	d.line("In YAML, paths are relative to the file's folder.")
	d.line("")
	d.line("Properties files, including those of `--command-config`, can use Kafka's config providers: `${env:NAME}`, `${file:PATH:KEY}` and")
	d.line("`${dir:PATH:FILE}`. Declare them in `config.providers`, as for Kafka. A placeholder without a value stays as it is, and kcoord warns.")
	d.line("kcoord cannot run other providers, so the settings that it reads must not use them.")
	d.line("")
	d.line("Marks in the tables:")
	d.line("")
	d.line("- ↻ SIGHUP reloads this setting. The log shows what changed, and what needs a restart.")
	d.line("- ↑ ↓ If you do not set it, kcoord takes a higher (↑) or lower (↓) value [from the brokers](#limits-follow-the-brokers).")
	d.line("- ° kcoord checks this setting but does not use it yet.")
	d.line("- † This is a secret. Errors, logs and `kcoord config explain` show `[hidden]`. Do not use `--set` for it: `ps` shows the command line.")
	d.line("")
	d.limits()
	d.line("## kcoord's own settings")
	d.section(slices.Concat(ownKeys(), legacyCommitKeys(), legacyClientKeys()))
	d.security()
	d.line("")
	d.line("## Settings of a quorum")
	d.line("")
	d.line("[A quorum](quorum.md) uses Kafka's names without `controller.`, and has shorter timeouts. kcoord ignores `controller.quorum.*` in a")
	d.line("properties file, because the file may be the broker's.")
	d.section(quorumKeys())
	d.line("")
	d.line("## Kafka's settings")
	d.line("")
	d.line("Names, defaults and limits are the same as in Apache Kafka 4.4.0.")
	d.line("There are at most 16384 shards of each kind. A duration of more than 100 years counts as 100 years.")
	d.section(kafkaKeys())
	d.line("")
	d.line("## Settings of single groups")
	d.line("")
	d.line("A consumer group can have its own `consumer.session.timeout.ms`, `consumer.heartbeat.interval.ms` and")
	d.line("`consumer.assignment.interval.ms`. Set them with `kafka-configs.sh --entity-type groups`. The brokers store them, and need Kafka 4.0")
	d.line("or later for that. kcoord reads them with [its account](security.md#grant-its-rights).")
	d.line("")
	d.line("- A change through kcoord applies from the group's next heartbeat on.")
	d.line("- A change directly at a broker applies within 10 s and two heartbeats, plus 1 s for each 1,000 active consumer groups.")
	d.line("- Only values that were set for the group count. Otherwise kcoord's `group.consumer.*` settings apply.")
	d.line("- The brokers refuse values beyond their own limits. kcoord replaces values beyond its `group.consumer.min.*` and")
	d.line("  `group.consumer.max.*` by these limits. That happens only if you set them, or if kcoord cannot read the brokers' limits.")
	d.line("- If the heartbeat interval is not shorter than the session timeout, kcoord uses a third of the session timeout.")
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
	d.line("If you do not set a limit or a retention time, `kcoord serve` takes the most generous value among its default and those of all")
	d.line("brokers. A value that you set always applies, also one from `--properties`. `kcoord dev` uses the defaults.")
	d.line("")
	d.line("`kcoord check` and the log name each setting that differs from a broker's, with the value in effect and its source. They warn if")
	d.line("kcoord is stricter. `kcoord config explain` does not ask the brokers.")
	d.line("")
	d.line("| Situation | What kcoord does |")
	d.line("|---|---|")
	d.line("| A broker restarts with another value | Follows within 10 s. A shorter retention time also applies to stored offsets and ids |")
	d.line("| A broker leaves the cluster | Counts its values for another hour, or until kcoord restarts |")
	d.line("| No broker has answered since the start | Accepts any transaction timeout, session timeout of a classic group, and size of offset metadata |")
	d.line("| A live broker has not answered since the start | Keeps offsets and transactional ids as long as any broker could |")
	d.line("| Its account lacks DescribeConfigs on the cluster | Uses the defaults, and warns that it cannot tell. It asks again every 5 minutes, and after SIGHUP |")
	d.line("| It is a node of a quorum | Asks all brokers itself, so a new leader has the same values |")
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
	d.section(securityKeys())
	d.line("")
	d.line("## TLS")
	d.line("")
	d.line("The same keys configure all uses of TLS. Their prefix selects the use:")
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
	d.section(listenerSSL.keys("none", "requested", "required"))
}

// section writes a table of keys.
func (d *document) section(keys []Key) {
	d.line("")
	d.line("| Key | Default | Allowed | Description |")
	d.line("|---|---|---|---|")
	for _, key := range keys {
		k := byName[key.Name]
		name, def := "`"+k.Name+"`", ""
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
		if k.Default != "" {
			def = "`" + k.Default + "`"
		}
		d.line("| " + strings.Join([]string{name, def, k.Allowed, k.Doc}, " | ") + " |")
	}
}
