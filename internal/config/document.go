package config

import (
	"fmt"
	"io"
	"strings"
)

// Document writes the text of docs/configuration.md to w.
func Document(w io.Writer) error {
	d := document{w: w}
	d.line("<!-- Generated from the table in internal/config/table.go: go test ./internal/config -update -->")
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
	d.line("   `server.properties`. kcoord ignores settings that only concern the broker, and logs their names.")
	d.line("")
	d.line("kcoord does not start if a key is unknown or a value is not allowed. `kcoord config explain KEY` shows the value of a setting and where")
	d.line("it comes from; without KEY, it shows all settings.")
	d.line("")
	d.line("Marks in the tables:")
	d.line("")
	d.line("- ↻ SIGHUP reloads this setting. The log shows what changed, and what needs a restart.")
	d.line("- ° kcoord checks this setting but does not use it yet.")
	d.line("")
	d.line("## kcoord's own settings")
	d.section(func(k *Key) bool { return !k.Kafka && !isQuorumKey(k) })
	d.line("")
	d.line("## Settings of a quorum")
	d.line("")
	d.line("[A quorum](quorum.md) uses Kafka's names without `controller.`, and has shorter timeouts. kcoord ignores `controller.quorum.*` in a")
	d.line("properties file, because the file may be the broker's.")
	d.section(isQuorumKey)
	d.line("")
	d.line("## Kafka's settings")
	d.line("")
	d.line("Names, defaults and limits are the same as in Apache Kafka 4.4.0, except that `max.connections` and `max.connections.per.ip` cannot be 0.")
	d.section(func(k *Key) bool { return k.Kafka })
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

// section writes a table of the selected keys.
func (d *document) section(selected func(*Key) bool) {
	d.line("")
	d.line("| Key | Default | Allowed | Description |")
	d.line("|---|---|---|---|")
	for i := range table {
		k := &table[i]
		if !selected(k) {
			continue
		}
		name, def := "`"+k.Name+"`", ""
		if k.Unsupported {
			name += " °"
		}
		if k.Reloads {
			name += " ↻"
		}
		if k.Default != "" {
			def = "`" + k.Default + "`"
		}
		d.line("| " + strings.Join([]string{name, def, k.Allowed, k.Doc}, " | ") + " |")
	}
}
