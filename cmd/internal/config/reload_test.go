package config

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"
)

func TestReload(t *testing.T) {
	dir := t.TempDir()
	file := write(t, dir, "a.properties", "group.max.size=1\noffsets.topic.num.partitions=7\nlog.level=warn\n")
	flags := []Setting{{Key: "log.level", Value: "debug", Source: "as --log-level"}}
	before := load(t, Sources{Flags: flags, Properties: file})
	write(t, dir, "a.properties", "group.max.size=2\noffsets.topic.num.partitions=8\nlog.level=error\noffsets.retention.minutes=3\nbroker.rack=a\n")
	current, changes := before.Reload(load(t, Sources{Flags: flags, Properties: file}))
	if current.Group.MaxSize != 2 || current.Group.Retention != 3*time.Minute || current.Shards != 7 || current.LogLevel != "debug" || len(current.Ignored) != 1 {
		t.Errorf("%+v", current)
	}
	var got []string
	for _, c := range changes {
		got = append(got, strings.ReplaceAll(c.String(), file, "FILE"))
	}
	want := []string{
		`group.max.size = "2" in FILE line 1, was "1"`,
		`offsets.retention.minutes = "3" in FILE line 4, was not set`,
		`offsets.topic.num.partitions = "8" in FILE line 2, was "7": takes effect after a restart`,
	}
	if fmt.Sprint(got) != fmt.Sprint(want) {
		t.Errorf("%q\nwant %q", got, want)
	}
	// Changes that need a restart are reported again. Settings that were removed get their defaults.
	write(t, dir, "a.properties", "offsets.topic.num.partitions=8\n")
	current, changes = current.Reload(load(t, Sources{Flags: flags, Properties: file}))
	if len(changes) != 3 || current.Group.MaxSize != 1<<31-1 || changes[0].String() != `group.max.size = "2147483647" by default, was "2"` {
		t.Errorf("%v", changes)
	}
	if _, changes = current.Reload(current); len(changes) != 0 {
		t.Errorf("changes without a new setting: %v", changes)
	}
}

func TestExplain(t *testing.T) {
	c := load(t, Sources{Env: []string{"KCOORD_GROUP_MAX_SIZE=3"}})
	e, err := c.Explain("group.max.size")
	if err != nil || e.Value != "3" || e.Source != "in the environment as KCOORD_GROUP_MAX_SIZE" || e.Default != "2147483647" || !e.Reloads || !e.Kafka {
		t.Errorf("%+v %v", e, err)
	}
	if e, err = c.Explain("data"); err != nil || e.Source != "" || e.Reloads {
		t.Errorf("%+v %v", e, err)
	}
	if _, err = c.Explain("group.max.sise"); err == nil || !strings.Contains(err.Error(), "did you mean group.max.size?") {
		t.Error(err)
	}
	for _, k := range c.Keys() {
		if _, err := c.Explain(k); err != nil {
			t.Error(err)
		}
	}
	for _, name := range reloadable {
		if k := byName[name]; k == nil || k.Unsupported {
			t.Errorf("%s is unknown or unsupported, so it cannot be reloaded", name)
		}
	}
}

func TestReloadNamesNoValueThatWasNotInEffect(t *testing.T) {
	file := write(t, t.TempDir(), "a.properties", "offsets.retention.minutes=10\n")
	current, changes := load(t, Sources{}).Reload(load(t, Sources{Properties: file}))
	_, back := current.Reload(load(t, Sources{}))
	if got := fmt.Sprint(changes, back); !strings.Contains(got, "line 1, was not set") || !strings.Contains(got, `minutes is no longer set, was "10"`) {
		t.Errorf("got %s", got)
	}
}

func TestReloadReportsFixedDefaults(t *testing.T) {
	file := write(t, t.TempDir(), "a.properties", "offsets.mirror.groups.per.second=250\noffsets.retention.minutes=10080\nlog.level=info\n")
	current, changes := load(t, Sources{}).Reload(load(t, Sources{Properties: file}))
	if len(changes) != 1 || changes[0].Key != "offsets.retention.minutes" {
		t.Errorf("got %v, want the setting that no longer follows the brokers", changes)
	}
	_, back := current.Reload(load(t, Sources{}))
	if got := fmt.Sprint(changes, back); !strings.Contains(got, "line 2, was not set") || !strings.Contains(got, `minutes is no longer set, was "10080"`) {
		t.Errorf("got %s", got)
	}
}

func TestReloadAppliesOnlyTheSecretsOfTheSameUser(t *testing.T) {
	const jaas, own = "upstream.sasl.jaas.config=ScramLoginModule required ", "listener.name.sasl_plaintext.upstream.sasl.password="
	const name, password = "upstream.sasl.username=", " | upstream.sasl.password="
	settings := func(lines string) Config {
		var flags []Setting
		for line := range strings.SplitSeq("upstream=h:1 | upstream.security.protocol=SASL_PLAINTEXT | upstream.sasl.mechanism=SCRAM-SHA-512 | "+lines, " | ") {
			key, value, _ := strings.Cut(line, "=")
			flags = append(flags, Setting{Key: key, Value: value, Source: "as a flag"})
		}
		return load(t, Sources{Flags: flags})
	}
	for _, c := range []struct {
		before, after string
		isApplied     bool
	}{
		{name + "a" + password + "old-secret", name + "a" + password + "new-secret", true},
		{name + "a | " + own + "old-secret", name + "a | " + own + "new-secret", true},
		{jaas + "username=a password=old-secret;", jaas + `password="new-secret" username="a";`, true},
		{jaas + "tokenauth=true username=a password=old-secret;", jaas + "tokenauth=true username=b password=new-secret;", true},
		{name + "a" + password + "old-secret", name + "b" + password + "new-secret", false},
		{jaas + "username=a password=old-secret;", jaas + "username=b password=new-secret;", false},
		{name + "a", name + "a | listeners=B://h:2 | listener.security.protocol.map=B:SASL_PLAINTEXT | listener.name.b.max.connections=5 | listener.name.b.upstream.sasl.password=new-secret", false},
	} {
		current, changes := settings(c.before).Reload(settings(c.after))
		login := current.Listeners[0].Upstream.SASL
		if strings.Contains(login.Password+login.JAASConfig, "new-secret") != c.isApplied || strings.Contains(fmt.Sprint(changes), "-secret") {
			t.Errorf("%s: %+v after %v", c.after, login, changes)
		}
		for _, change := range changes {
			if change.Effective != c.isApplied {
				t.Errorf("%s: %v", c.after, change)
			}
		}
	}
}

func TestReloadSecrets(t *testing.T) {
	dir := t.TempDir()
	write(t, dir, "password", "first\n")
	write(t, dir, "a.properties", "config.providers=dir\nconfig.providers.dir.class=org.apache.kafka.common.config.provider.DirectoryConfigProvider\n"+
		"group.max.size=1\nlog.format=json\nany.name=${dir:"+dir+":password}\n")
	const settings = "properties: a.properties\nupstream.sasl.password: ${properties:any.name}\n"
	sources := Sources{YAML: write(t, dir, "kcoord.yaml", settings+"upstream.sasl.username: a\n")}
	before := load(t, sources)
	if before.HasStaleSecrets() || before.Account.SASL.Password != "first" || before.Ignored != nil {
		t.Fatalf("%+v", before)
	}

	write(t, dir, "kcoord.yaml", settings+"upstream.sasl.username: a\ngroup.max.size: 2\nnode.id: 3\n")
	if before.HasStaleSecrets() {
		t.Error("a change of the settings makes the secrets stale")
	}
	write(t, dir, "password", "second")
	current, hasChanged, err := before.ReloadSecrets(load(t, sources))
	if !before.HasStaleSecrets() || current.HasStaleSecrets() {
		t.Errorf("the secrets are stale before the reload: %t, and after it: %t", before.HasStaleSecrets(), current.HasStaleSecrets())
	}
	if current.Account.SASL.Password != "second" || current.Group.MaxSize != 1 || !hasChanged || err != nil {
		t.Errorf("%+v\n%v", current, err)
	}

	if err := os.Remove(filepath.Join(dir, "password")); err != nil {
		t.Fatal(err)
	}
	withoutFile := load(t, sources)
	if _, _, err := current.ReloadSecrets(withoutFile); !current.HasStaleSecrets() || !strings.Contains(fmt.Sprint(err), "has no file password") {
		t.Errorf("got %v for a missing file", err)
	}
	if withoutFile.HasStaleSecrets() {
		t.Error("a file that is still missing makes the secrets stale")
	}

	write(t, dir, "kcoord.yaml", settings+"upstream.sasl.username: b\n")
	write(t, dir, "password", "of b")
	if !withoutFile.HasStaleSecrets() {
		t.Error("the file has appeared unnoticed")
	}
	if _, _, err = current.ReloadSecrets(load(t, sources)); !strings.Contains(fmt.Sprint(err), "restart kcoord") {
		t.Errorf("got %v for the password of another user", err)
	}
}
