package setup

import (
	"bytes"
	"errors"
	"fmt"
	"slices"
	"strings"

	"go.yaml.in/yaml/v3"

	"github.com/kcoord/kcoord/cmd/internal/config"
)

// planEditedSettings keeps a kcoord.yaml that a person has edited, but adds the broker's listeners that it lacks.
func (p *Plan) planEditedSettings(existing config.Config) error {
	path := p.paths.own(settingsFile)
	if login := existing.Account.SASL; p.node.password != "" && (login.Username != p.node.account || login.Password != p.node.password) {
		return refuse(passwordPage, "%s was edited, so kcoord init does not change its login: set upstream.sasl.username and upstream.sasl.password there", path)
	}
	missing, err := missingListeners(existing, p.broker)
	if err != nil {
		return refuse(ownPortPage, "%s was edited, and %w: correct that file and the broker's by hand", path, err)
	} else if missing == nil {
		return nil
	}
	old, err := readIfExists(path)
	if err != nil {
		return err
	}
	text, err := addListeners(old, missing, slices.Concat(clientSettings(p.broker), upstreamSettings(p.broker, p.node, p.paths)))
	if err != nil {
		return refuse(ownPortPage, "%s was edited, and %w: add the listener %s by hand", path, err, missing[0].name)
	}
	p.replaced = append(p.replaced, p.ownFile(settingsFile, string(old)))
	p.write(p.ownFile(settingsFile, text))
	return nil
}

// missingListeners returns the broker's listeners that kcoord's settings lack. It fails if the settings have a listener that does not
// match the broker's plan. Moving the broker to loopback would then cut off its clients.
func missingListeners(c config.Config, b *broker) (missing []listener, _ error) {
	for _, l := range b.taken {
		i := slices.IndexFunc(c.Listeners, func(own config.Listener) bool { return own.Name == l.name })
		if i < 0 && c.TakesPort {
			missing = append(missing, l)
			continue
		}
		if !c.TakesPort || c.Listeners[i].Protocol != l.protocol || c.Listeners[i].Upstream.Protocol != l.hop() ||
			!slices.Equal(c.Listeners[i].Upstream.Servers, []string{l.loopback.String()}) {
			return nil, fmt.Errorf("does not take the port of the %s listener %s with the %s upstream %s", l.protocol, l.name, l.hop(), l.loopback)
		} else if c.Listeners[i].Advertise != l.advertised.String() {
			return nil, fmt.Errorf("does not advertise %s for the listener %s", l.advertised, l.name)
		}
	}
	if len(c.Listeners)+len(missing) > len(b.taken) {
		return nil, errors.New("has a listener that the broker lacks")
	}
	return missing, nil
}

// addListeners returns the text of kcoord.yaml with some more listeners. It takes their settings from derived.
func addListeners(text []byte, added []listener, derived []setting) (string, error) {
	var document yaml.Node
	if err := yaml.Unmarshal(text, &document); err != nil {
		return "", err
	}
	root := document.Content[0] // the settings have listeners, so they are not empty
	for _, s := range derived {
		at := -1
		for i := 0; i < len(root.Content); i += 2 {
			if root.Content[i].Value == s.key {
				at = i + 1
			}
		}
		isOwn := slices.ContainsFunc(added, func(l listener) bool { return strings.HasPrefix(s.key, config.Listener{Name: l.name}.Prefix()) })
		switch isList := s.key == listenersKey || s.key == advertisedKey || s.key == protocolsKey; {
		case isList && (at < 0 || root.Content[at].Kind != yaml.ScalarNode):
			return "", fmt.Errorf("its %s is not one line", s.key)
		case isList:
			for _, entry := range list(s.value.(string)) {
				if slices.ContainsFunc(added, func(l listener) bool { return strings.HasPrefix(entry, l.name+":") }) {
					root.Content[at].Value += "," + entry
				}
			}
		case at < 0 && (isOwn || strings.HasSuffix(s.key, "store.location") && strings.HasPrefix(s.key, "upstream.")):
			root.Content = append(root.Content, textNode(s.key), textNode(fmt.Sprint(s.value)))
		}
	}
	var out bytes.Buffer
	err := yaml.NewEncoder(&out).Encode(&document)
	return out.String(), err
}

func textNode(text string) *yaml.Node {
	n := new(yaml.Node)
	n.SetString(text)
	return n
}
