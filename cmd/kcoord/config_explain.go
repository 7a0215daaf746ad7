package main

import (
	"cmp"
	"fmt"
	"os"
	"strconv"
	"strings"

	"go.yaml.in/yaml/v3"

	"github.com/kcoord/kcoord/cmd/internal/cli"
	"github.com/kcoord/kcoord/cmd/internal/config"
	"github.com/kcoord/kcoord/cmd/internal/usererror"
	"github.com/kcoord/kcoord/internal/text/table"
	"github.com/kcoord/kcoord/internal/text/yamltext"
)

type configCommand struct {
	Explain configExplainCommand `cmd:"" help:"Show the value of a setting, where it was set, and how to change it."`
	Reload  configReloadCommand  `cmd:"" help:"Let a running kcoord read its settings again. Shows what has changed, what needs a restart, and what is wrong. In a quorum, run it for each node."`
}

type configExplainCommand struct {
	Upstream *string `placeholder:"HOST:PORT" help:"Address of the broker."`
	cli.OutputFlag
	Key string `arg:"" optional:"" help:"Key of a setting. Without a key, the settings are listed. The table leaves out a few rare ones unless they are set; -o wide shows all."`
	cli.ServerFlags
}

// Run explains the settings that kcoord would use if it were started with the same flags and environment.
func (e *configExplainCommand) Run() error {
	c, err := e.Load(nil, cli.FlagSetting("upstream", e.Upstream)...)
	if err != nil {
		return err
	}
	cli.PrintWarnings(c.Warnings)
	keys := c.Keys()
	if e.Key != "" {
		keys = []string{e.Key}
	}
	var settings []config.Explanation
	for _, key := range keys {
		x, err := c.Explain(key)
		if err != nil {
			return usererror.Mark(err)
		}
		settings = append(settings, x)
	}
	switch {
	case e.Output == "json", e.Output == "yaml":
		for _, x := range settings {
			if err := cli.WriteData(os.Stdout, e.Output, settingNode(x)); err != nil {
				return err
			}
		}
		return nil
	case e.Key != "":
		return printSetting(settings[0])
	}
	t := table.New("KEY", "VALUE", "SOURCE")
	for _, x := range settings {
		isRare := x.Unsupported || x.Name == "quorum.voters"
		if !isRare || x.Source != "" || e.Output == "wide" {
			t.Row(x.Name, x.Value, sourceOf(x))
		}
	}
	return t.Print(os.Stdout, cli.OutputStyle(e.Output))
}

func sourceOf(x config.Explanation) string {
	if x.Follows != "" {
		return "default, or a broker's if " + x.Follows
	}
	return cmp.Or(x.Source, "default")
}

// settingNode returns a setting as data. Numbers and booleans keep their type.
func settingNode(x config.Explanation) *yaml.Node {
	value := func(text string) *yaml.Node {
		if x.Literal {
			return &yaml.Node{Kind: yaml.ScalarNode, Value: text}
		}
		return yamltext.Node(text)
	}
	flag := func(b bool) *yaml.Node { return &yaml.Node{Kind: yaml.ScalarNode, Value: strconv.FormatBool(b)} }
	return &yaml.Node{Kind: yaml.MappingNode, Content: []*yaml.Node{
		yamltext.Node("key"), yamltext.Node(x.Name), yamltext.Node("value"), value(x.Value), yamltext.Node("default"), value(x.Default),
		yamltext.Node("source"), yamltext.Node(cmp.Or(x.Source, "default")), yamltext.Node("allowed"), yamltext.Node(x.Allowed),
		yamltext.Node("reloads"), flag(x.Reloads), yamltext.Node("acted_on"), flag(!x.Unsupported), yamltext.Node("kafka"), flag(x.Kafka),
		yamltext.Node("follows_brokers"), flag(x.Follows != ""),
	}}
}

func printSetting(x config.Explanation) error {
	orEmpty := func(s string) string { return cmp.Or(s, "(empty)") }
	takesEffect := "after a restart"
	if x.Reloads {
		takesEffect = "after kcoord config reload"
	}
	lines := []struct{ name, text string }{
		{"value", orEmpty(x.Value)}, {"source", sourceOf(x)}, {"default", orEmpty(x.Default)},
		{"allowed", x.Allowed}, {"changes", "take effect " + takesEffect},
	}
	if x.Unsupported {
		lines = append(lines, struct{ name, text string }{"note", "kcoord checks this setting but does not use it yet"})
	}
	if x.Follows != "" {
		lines = append(lines, struct{ name, text string }{"note", "kcoord check and the log show a value that comes from a broker"})
	}
	fmt.Println(x.Name)
	for _, l := range lines {
		fmt.Printf("  %-10s  %s\n", l.name, table.Plain(l.text))
	}
	fmt.Println(cli.WrapText(strings.ReplaceAll(x.Doc, "`", ""), 80))
	return nil
}
