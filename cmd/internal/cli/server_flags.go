package cli

import (
	"os"
	"strings"

	"github.com/kcoord/kcoord/cmd/internal/config"
	"github.com/kcoord/kcoord/cmd/internal/usererror"
	"github.com/kcoord/kcoord/internal/text/table"
)

// ServerFlags are the common flags of serve and dev. Most flags set the key with the same name: --log-level sets
// log.level.
type ServerFlags struct {
	Listen     *string  `placeholder:"HOST:PORT" help:"Address for Kafka clients (default: 127.0.0.1:9092)."`
	Advertise  *string  `placeholder:"HOST:PORT" help:"Address at which clients reach kcoord (default: that of --listen)."`
	Admin      *string  `placeholder:"HOST:PORT" help:"Address of the gRPC admin API. By default, kcoord dev uses 127.0.0.1:9094, and kcoord serve has none."`
	HTTP       *string  `name:"http" placeholder:"HOST:PORT" help:"Address for the page, metrics and health checks. By default, kcoord dev serves the page on a free port, and kcoord serve has none."`
	Data       *string  `placeholder:"DIR" help:"Data folder (default for kcoord dev: a temporary one)."`
	Properties string   `placeholder:"FILE" help:"File with settings in Kafka's format, for example the broker's server.properties."`
	Config     string   `placeholder:"FILE" help:"File with settings in YAML."`
	Set        []string `sep:"none" placeholder:"KEY=VALUE" help:"Set any setting; kcoord config explain lists the keys. May be repeated."`
	LogLevel   *string  `placeholder:"LEVEL" help:"Log level: trace, debug, info, warn or error (default: info)."`
	LogFormat  *string  `placeholder:"FORMAT" help:"Log format: console, json or auto (default: auto)."`
}

// Load returns the configuration from the flags, the environment and the files. The settings in defaults replace
// kcoord's own defaults.
func (f *ServerFlags) Load(defaults []config.Setting, more ...config.Setting) (config.Config, error) {
	return f.load(config.Sources{Defaults: defaults}, more)
}

// LoadForStart is like Load, but for commands that must succeed before a node can start. It tolerates some errors in the files:
// see config.Sources.MustStart.
func (f *ServerFlags) LoadForStart(more ...config.Setting) (config.Config, error) {
	return f.load(config.Sources{MustStart: true}, more)
}

// LoadForWatch is Load for kcoord watch. The argument commandConfig is the path of the file with the account, and may be empty.
func (f *ServerFlags) LoadForWatch(commandConfig string, more ...config.Setting) (config.Config, error) {
	defaults := []config.Setting{{Key: "admin", Value: DefaultAdmin}}
	return f.load(config.Sources{Defaults: defaults, CommandConfig: commandConfig, WatchesOnly: true}, more)
}

func (f *ServerFlags) load(sources config.Sources, more []config.Setting) (config.Config, error) {
	sources.Env, sources.YAML, sources.Properties = os.Environ(), f.Config, f.Properties
	for _, s := range f.Set {
		key, value, ok := strings.Cut(s, "=")
		if !ok {
			return config.Config{}, usererror.Errorf("--set %s: use the form KEY=VALUE", config.ShownKey(s))
		}
		sources.Flags = append(sources.Flags, config.Setting{Key: strings.TrimSpace(key), Value: value, Source: "as --set"})
	}
	for _, flag := range []struct {
		key   string
		value *string
	}{
		{"listen", f.Listen}, {"advertise", f.Advertise}, {"admin", f.Admin}, {"http", f.HTTP}, {"data", f.Data},
		{"log.level", f.LogLevel}, {"log.format", f.LogFormat},
	} {
		sources.Flags = append(sources.Flags, FlagSetting(flag.key, flag.value)...)
	}
	sources.Flags = append(sources.Flags, more...)
	c, err := config.Load(sources)
	if err != nil {
		return c, usererror.Mark(err)
	}
	return c, nil
}

// PrintWarnings shows warnings about settings on stderr.
func PrintWarnings(warnings []string) {
	for _, warning := range warnings {
		Warnf("kcoord: warning: %s", table.Plain(warning))
	}
}

// FlagSetting converts the value of a flag to a list with one setting. It returns nil if the flag is not set.
func FlagSetting(key string, value *string) []config.Setting {
	if value == nil {
		return nil
	}
	return []config.Setting{{Key: key, Value: *value, Source: "as --" + strings.ReplaceAll(key, ".", "-")}}
}

// StorageFlags are the flags of kcoord serve that select the data folder and the quorum's settings.
type StorageFlags struct {
	FolderFlags
	Config string `placeholder:"FILE" help:"File with settings in YAML."`
}

// Load returns the configuration, and prints its warnings. It fails if no data folder is set.
func (f *StorageFlags) Load() (config.Config, error) { return f.LoadWith(f.Config) }

// FolderFlags are the StorageFlags of a command that gets --config from AdminFlags.
type FolderFlags struct {
	Data       *string  `placeholder:"DIR" help:"Data folder."`
	Properties string   `short:"c" placeholder:"FILE" help:"File with settings in Kafka's format."`
	Set        []string `sep:"none" placeholder:"KEY=VALUE" help:"Set any setting, such as quorum.node.id. May be repeated."`
}

// LoadWith is StorageFlags.Load with the value of --config.
func (f *FolderFlags) LoadWith(configFile string) (config.Config, error) {
	flags := ServerFlags{Data: f.Data, Properties: f.Properties, Config: configFile, Set: f.Set}
	c, err := flags.LoadForStart() // tolerate the same errors as a starting node, because a pod runs `kcoord storage format` before each start
	PrintWarnings(c.Warnings)
	if err == nil && c.Data == "" {
		err = usererror.Errorf("set the data folder with --data DIR")
	}
	return c, err
}
