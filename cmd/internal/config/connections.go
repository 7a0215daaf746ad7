package config

import (
	"errors"
	"math"
	"regexp"
	"strconv"
	"strings"
	"time"
)

// connectionKeys returns Kafka's limits for the connections of clients.
func connectionKeys() []Key {
	return []Key{
		{
			Name: "connections.max.idle.ms", Default: "600000", Literal: true, parse: parseMaxIdle,
			Allowed: "a whole number of milliseconds, 1 or more, or -1 for no limit",
			Doc:     "How long a connection may be idle before it is closed.",
		},
		integer("max.connections", maxInt32, 0, maxInt32, func(c *Config) *int { return &c.MaxConnections },
			"The highest number of connections. The limit of open files can lower it, because kcoord reserves some files for its log. "+
				"`listener.name.NAME.max.connections` also limits one listener."),
		integer("max.connections.per.ip", maxInt32, 0, maxInt32, func(c *Config) *int { return &c.MaxConnectionsPerIP },
			"The highest number of connections from one IP address. With 0, only the hosts in `max.connections.per.ip.overrides` can connect."),
		{
			Name: "max.connections.per.ip.overrides", parse: parseOverrides,
			Allowed: "a comma-separated list of HOST:COUNT, or empty", form: hostList,
			Doc: "Exceptions from `max.connections.per.ip`, such as `app1:100,10.0.0.7:0,::1:200`. " +
				"A name stands for its first address. It is looked up at the start and at each reload.",
		},
	}
}

// parseMaxIdle accepts any negative number, as Kafka does. Kafka refuses 0, because the value must be more than
// connection.failed.authentication.delay.ms.
func parseMaxIdle(c *Config, s string) error {
	ms, err := number(s)
	if err != nil || ms == 0 {
		return errValue
	}
	c.MaxIdle = time.Duration(min(max(ms, -1), math.MaxInt64/int64(time.Millisecond))) * time.Millisecond
	return nil
}

var hostPattern = regexp.MustCompile(`^[\w%.:-]+$`)

// SplitOverride splits an entry of max.connections.per.ip.overrides at its last colon, so an IPv6 address needs no brackets. The
// host is empty if the entry has no colon.
func SplitOverride(entry string) (host, limit string) {
	i := strings.LastIndexByte(entry, ':')
	return strings.Trim(entry[:max(i, 0)], "[] \t"), strings.TrimSpace(entry[i+1:])
}

func parseOverrides(c *Config, s string) error {
	c.MaxConnectionsOfHost = nil
	for _, entry := range split(strings.TrimRight(s, ", \t"), ",") {
		host, limit := SplitOverride(entry)
		count, err := strconv.ParseInt(limit, 10, 32)
		if err != nil || !hostPattern.MatchString(host) {
			return errValue
		}
		if c.MaxConnectionsOfHost == nil {
			c.MaxConnectionsOfHost = map[string]int{}
		}
		c.MaxConnectionsOfHost[host] = int(count)
	}
	return nil
}

func (c *Config) checkConnections() error {
	if c.MaxConnectionsPerIP == 0 && len(c.MaxConnectionsOfHost) == 0 {
		return errors.New("config: max.connections.per.ip = 0 " + c.setting("max.connections.per.ip").Source +
			" lets no client connect: raise it, or name the allowed hosts in max.connections.per.ip.overrides")
	}
	return nil
}
