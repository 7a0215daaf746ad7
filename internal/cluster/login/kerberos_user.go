package login

import (
	"cmp"
	"errors"
	"fmt"
	"os"
	"regexp"
	"slices"
	"sort"
	"strconv"
	"strings"

	"github.com/jcmturner/gokrb5/v8/client"
	"github.com/jcmturner/gokrb5/v8/credentials"
	"github.com/jcmturner/gokrb5/v8/keytab"
	"github.com/jcmturner/gokrb5/v8/messages"

	"github.com/kcoord/kcoord/internal/text/textfile"
)

// kerberosUser says where the account's Kerberos credentials are.
type kerberosUser struct {
	principal string // may lack the realm; empty: the owner of the ticket cache
	hasKeytab bool   // otherwise the user has a ticket cache
	file      string // the keytab or the ticket cache; empty: the system's default
}

func newKerberosUser(s Settings, options map[string]string) (kerberosUser, error) {
	u := kerberosUser{
		principal: cmp.Or(s.KerberosPrincipal, options["principal"]),
		hasKeytab: s.KerberosKeytab != "" || strings.EqualFold(options["useKeyTab"], "true"),
		file:      cmp.Or(s.KerberosKeytab, options["keyTab"]),
	}
	allowsCache := strings.EqualFold(options["useTicketCache"], "true")
	if _, err := os.Stat(strings.TrimPrefix(u.file, "FILE:")); allowsCache && errors.Is(err, os.ErrNotExist) {
		u.hasKeytab = false
	}
	switch {
	case u.hasKeytab && u.principal == "":
		return u, fmt.Errorf("a keytab needs a principal: set it in %ssasl.jaas.config, or set %[1]ssasl.kerberos.principal", s.Prefix)
	case u.hasKeytab:
	case allowsCache || s.JAASConfig == "":
		u.file = options["ticketCache"]
	default:
		return u, fmt.Errorf("%ssasl.jaas.config names no Kerberos credentials: add useKeyTab=true or useTicketCache=true", s.Prefix)
	}
	return u, nil
}

// newClient reads krb5.conf and the credentials. It does not ask the KDC.
func (u kerberosUser) newClient() (*client.Client, error) {
	conf, err := readKrb5Conf()
	if err != nil {
		return nil, err
	}
	if u.principal != "" && !strings.Contains(u.principal, "@") {
		if conf.defaults["default_realm"] == "" {
			return nil, fmt.Errorf("the principal %s has no realm: add @REALM, or set default_realm in krb5.conf", u.principal)
		}
		u.principal += "@" + conf.defaults["default_realm"]
	}
	if u.hasKeytab {
		return u.fromKeytab(conf)
	}
	return u.fromCache(conf)
}

func (u kerberosUser) fromKeytab(conf *krb5Conf) (*client.Client, error) {
	file, keys := cmp.Or(u.file, conf.defaults["default_keytab_name"], "/etc/krb5.keytab"), keytab.New()
	if err := readKerberosFile(file, keys.Unmarshal); err != nil {
		return nil, fmt.Errorf("cannot read the keytab %s (%w): check it with klist -k", file, err)
	}
	// Put the highest key version first, because the library takes the first of several keys with the same timestamp.
	sort.SliceStable(keys.Entries, func(i, j int) bool { return keys.Entries[i].KVNO > keys.Entries[j].KVNO })
	var types []int32
	for _, e := range keys.Entries {
		if e.Principal.String() == u.principal {
			types = append(types, e.Key.KeyType)
		}
	}
	// The KDC uses the first key type in the client's list for which the principal has a key. So put a type from the keytab
	// first.
	c := conf.forClient()
	offered := c.LibDefaults.DefaultTktEnctypeIDs
	i := slices.IndexFunc(offered, func(t int32) bool { return slices.Contains(types, t) })
	if i < 0 {
		return nil, fmt.Errorf("the keytab %s has no usable key for %s: list its principals and their types of keys with klist -ke", file, u.principal)
	}
	offered[0], offered[i] = offered[i], offered[0]
	name, realm, _ := strings.Cut(u.principal, "@")
	return client.NewWithKeytab(name, realm, keys, c, client.DisablePAFXFAST(true)), nil // FAST fails with Active Directory
}

func (u kerberosUser) fromCache(conf *krb5Conf) (*client.Client, error) {
	file := cmp.Or(u.file, os.Getenv("KRB5CCNAME"), conf.defaults["default_ccache_name"], "/tmp/krb5cc_%{uid}")
	file = strings.ReplaceAll(file, "%{uid}", strconv.Itoa(os.Getuid()))
	if kind, _, _ := strings.Cut(file, ":"); slices.Contains([]string{"KEYRING", "KCM", "DIR", "API", "MEMORY"}, kind) {
		return nil, fmt.Errorf("the ticket cache %s is not a file: set KRB5CCNAME=FILE:PATH and run kinit, or use a keytab", file)
	}
	var cache credentials.CCache
	if err := readKerberosFile(file, func(data []byte) error { return parseTicketCache(&cache, data) }); err != nil {
		return nil, fmt.Errorf("cannot read the ticket cache %s (%w): run kinit, or use a keytab", file, err)
	}
	c, err := client.NewFromCCache(&cache, conf.forClient())
	if err != nil {
		return nil, fmt.Errorf("cannot use the ticket cache %s (%w): run kinit", file, err)
	}
	if u.principal != "" && u.principal != principalOf(c) {
		return nil, fmt.Errorf("the ticket cache %s belongs to %s: run kinit %s", file, principalOf(c), u.principal)
	}
	return c, nil
}

// kinit returns a client that has a ticket-granting ticket. The client has no keytab, because the Kerberos library would use a
// keytab to renew the ticket in the background. These renewals would fail once the account's key changes, and the failures could
// lock the account.
func kinit(c *client.Client) (*client.Client, error) {
	if !c.Credentials.HasKeytab() {
		return c, c.Login() // with a ticket cache, Login only checks that the ticket has not expired
	}
	realm, name := c.Credentials.Domain(), c.Credentials.CName()
	req, err := messages.NewASReqForTGT(realm, c.Config, name)
	if err != nil {
		return nil, err
	}
	resp, err := c.ASExchange(realm, req, 0)
	if err != nil && renumberKeys(c.Credentials.Keytab(), err) {
		resp, err = c.ASExchange(realm, req, 0)
	}
	if err != nil {
		return nil, err
	}
	ticket, err := resp.Ticket.Marshal()
	if err != nil {
		return nil, err
	}
	granted := resp.DecryptedEncPart
	entry := &credentials.Credential{Ticket: ticket, Key: granted.Key, AuthTime: granted.AuthTime, EndTime: granted.EndTime}
	entry.Server.PrincipalName = granted.SName
	cache := &credentials.CCache{Credentials: []*credentials.Credential{entry}}
	cache.DefaultPrincipal.Realm, cache.DefaultPrincipal.PrincipalName = realm, name
	return client.NewFromCCache(cache, c.Config)
}

// missingVersion matches the Kerberos library's error for a key that the keytab lacks. It captures the key version number (kvno)
// that the KDC has used.
var missingVersion = regexp.MustCompile(`matching key not found in keytab.* kvno: (-?[1-9]\d*) `)

// renumberKeys gives all keys of a keytab the version number that the KDC asks for, so that the library tries the newest key. It
// takes that number from the library's error, and reports whether it found one. Keytabs for Active Directory often have the right
// key under another version number, and kinit and Java accept that.
func renumberKeys(keys *keytab.Keytab, failure error) bool {
	match := missingVersion.FindStringSubmatch(failure.Error())
	if match == nil {
		return false
	}
	version, _ := strconv.ParseInt(match[1], 10, 64) // the library has printed an int
	for i := range keys.Entries {
		keys.Entries[i].KVNO = uint32(version)
	}
	return true
}

func principalOf(c *client.Client) string {
	return c.Credentials.CName().PrincipalNameString() + "@" + c.Credentials.Domain()
}

var errFormat = errors.New("it is damaged, or has another format")

// readKerberosFile parses a keytab or a ticket cache. If the file is truncated, the library panics or returns an error that
// quotes the secret keys. readKerberosFile returns errFormat in both cases.
func readKerberosFile(name string, parse func([]byte) error) (err error) {
	data, err := textfile.Keys.ReadFile(strings.TrimPrefix(strings.TrimPrefix(name, "FILE:"), "file:"))
	if err != nil {
		return cmp.Or(errors.Unwrap(err), err) // without the path
	}
	defer func() {
		if recover() != nil || err != nil {
			err = errFormat
		}
	}()
	return parse(slices.Clip(data))
}

// kdcReason matches the part of the Kerberos library's long error messages that states the cause.
var kdcReason = regexp.MustCompile(`\b(KDC_ERR|KRB_AP_ERR|KRB_ERR)_\w+|no valid existing session|error s\w+ to [^ ]+:\d+[^;]*`)

// explain returns the error for a failed request to the KDC.
func (u kerberosUser) explain(err error) error {
	advice := errors.New("run kinit")
	switch {
	case strings.Contains(err.Error(), "Networking_Error"), strings.Contains(err.Error(), "KDC_ERR_SVC_UNAVAILABLE"):
		advice = errKDCDown
	case u.hasKeytab:
		advice = errors.New("check the keytab with kinit -kt")
	}
	return fmt.Errorf("%s gets no Kerberos ticket (%s): %w", u.principal, cmp.Or(kdcReason.FindString(err.Error()), err.Error()), advice)
}
