package cli

import (
	"context"
	"errors"
	"os"
	"slices"
	"strings"

	"github.com/kcoord/kcoord/api/kafka/upstream"
	"github.com/kcoord/kcoord/cmd/internal/cli/check"
	"github.com/kcoord/kcoord/cmd/internal/config"
	"github.com/kcoord/kcoord/cmd/internal/config/account"
	"github.com/kcoord/kcoord/cmd/internal/usererror"
	"github.com/kcoord/kcoord/internal/net/ssl"
)

// Brokers are the brokers that a command may connect to, with its account.
type Brokers struct {
	Addresses []string
	Account   upstream.Account

	hasFile bool
}

// ReadBrokers combines a comma-separated list of addresses with the properties file of a Kafka client. Without a list,
// the addresses are those in the file, if it has any. Without a file, the account is PLAINTEXT.
func ReadBrokers(list, commandConfig string) (b Brokers, err error) {
	addresses, ok := splitAddresses(list)
	if list != "" && !ok {
		return b, usererror.Errorf("%s: use the form HOST:PORT", list)
	}
	var settings config.Upstream
	if commandConfig != "" {
		b.hasFile = true
		var warnings []string
		settings, warnings, err = config.ReadClientProperties(commandConfig, list == "")
		PrintWarnings(warnings)
		if err != nil {
			return b, usererror.Mark(err)
		}
	}
	b.Addresses = append(addresses, settings.Servers...)
	b.Account, err = account.Open(settings, ssl.Open)
	return b, err
}

// splitAddresses returns the items of a list, if all of them have the form HOST:PORT.
func splitAddresses(list string) (addresses []string, ok bool) {
	for item := range strings.SplitSeq(strings.TrimSuffix(list, ","), ",") {
		address := config.WithoutScheme(strings.TrimSpace(item))
		if !IsHostPort(address) || strings.Contains(address, "/") {
			return nil, false
		}
		addresses = append(addresses, address)
	}
	return addresses, true
}

// Connect connects to the first broker that accepts the account.
func (b Brokers) Connect(ctx context.Context) (*upstream.Conn, error) {
	if len(b.Addresses) == 0 {
		return nil, usererror.Errorf("the file of --command-config has no bootstrap.servers: name a broker with --bootstrap-server HOST:PORT")
	}
	advice := " (use --command-config FILE)"
	if b.hasFile {
		advice = ""
	}
	var errs []error
	for _, address := range b.Addresses {
		conn, err := upstream.Connect(ctx, address, b.Account)
		if err == nil {
			return conn, nil
		}
		if login, ok := errors.AsType[*upstream.LoginError](err); ok {
			errs = append(errs, usererror.Errorf("cannot log in on %s: %s%s", address, b.Account.SpellKeys(login.Error()), advice))
		} else {
			errs = append(errs, usererror.Errorf("no broker responds on %s: %s", address, check.ShortError(err)))
		}
	}
	return nil, JoinErrors(errs)
}

// AreFolders reports whether the sources are the data folders of brokers. It returns false if they are lists of addresses, or if
// sources is empty.
func AreFolders(sources []string) (bool, error) {
	isAddress := func(source string) bool {
		_, ok := splitAddresses(source)
		return ok
	}
	isFolder := func(source string) bool { return !isAddress(source) || len(sources) > 1 && exists(source) }
	if !slices.ContainsFunc(sources, isFolder) {
		return false, nil
	}
	for _, source := range sources {
		switch {
		case exists(source):
		case isAddress(source):
			return false, usererror.Errorf("%s: name either brokers or folders", source)
		default:
			return false, usererror.Errorf("%s: use the form HOST:PORT, or name a folder that exists", source)
		}
	}
	return true, nil
}

func exists(path string) bool {
	_, err := os.Stat(path)
	return !errors.Is(err, os.ErrNotExist)
}
