package login

import (
	"cmp"
	"fmt"
	"net"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"github.com/jcmturner/gokrb5/v8/config"
	"github.com/jcmturner/gokrb5/v8/iana/etypeID"

	"github.com/kcoord/kcoord/internal/text/textfile"
)

// krb5Conf has the parts of krb5.conf that a client needs. kcoord parses the file itself, because the Kerberos library's parser
// ignores included files, and refuses common values such as dns_canonicalize_hostname=fallback.
type krb5Conf struct {
	defaults map[string]string   // the section libdefaults
	domains  map[string]string   // the section domain_realm
	kdcs     map[string][]string // by realm
	files    []string            // the files that were read
	size     int64               // the total size of these files, in bytes
}

// maxKrb5Files limits the number of files that are read for krb5.conf, and thus also how deeply includes are nested.
const maxKrb5Files = 1000

var (
	krb5Include = regexp.MustCompile(`^(include|includedir)\s+([^=\s].*)`)
	krb5Comment = regexp.MustCompile(`(^|\s)[#;].*`)
	krb5File    = regexp.MustCompile(`^([\w-]+|[^.].*\.conf)$`) // the names that includedir reads
)

func readKrb5Conf() (*krb5Conf, error) {
	c := &krb5Conf{defaults: map[string]string{}, domains: map[string]string{}, kdcs: map[string][]string{}}
	files := filepath.SplitList(cmp.Or(os.Getenv("KRB5_CONFIG"), "/etc/krb5.conf"))
	for _, file := range files {
		if _, err := os.Stat(file); os.IsNotExist(err) && len(files) > 1 {
			continue
		}
		if err := c.read(file); err != nil {
			return nil, fmt.Errorf("cannot read the settings of Kerberos (%w): set KRB5_CONFIG to a complete krb5.conf", err)
		}
	}
	return c, nil
}

// read adds a file. The first value of a key wins.
func (c *krb5Conf) read(file string) error {
	if slices.Contains(c.files, file) {
		return nil
	}
	c.files = append(c.files, file)
	text, err := textfile.Read(file)
	if err != nil {
		return err
	}
	c.size += int64(len(text))
	if len(c.files) > maxKrb5Files || c.size > textfile.Settings.Bytes {
		return textfile.Exceeded("with %s, the included files exceed the limit of %d files or %d MiB", file, maxKrb5Files, textfile.Settings.Bytes>>20)
	}
	var section string
	var blocks []string // the names of the {...} blocks that enclose the current line
	for line := range strings.Lines(text) {
		line = strings.TrimSpace(krb5Comment.ReplaceAllString(line, ""))
		key, value, _ := strings.Cut(line, "=")
		key, value = strings.TrimSpace(key), strings.Trim(value, " \t\"")
		switch include := krb5Include.FindStringSubmatch(line); {
		case include != nil && include[1] == "include":
			err = c.read(include[2])
		case include != nil:
			err = c.readFolder(include[2])
		case strings.HasPrefix(line, "["):
			section, blocks = strings.Trim(line, "[]*"), nil
		case value == "{" || section == "realms" && len(blocks) == 0 && strings.HasSuffix(line, "="):
			blocks = append(blocks, key)
		case strings.HasPrefix(line, "}") && len(blocks) > 0:
			blocks = blocks[:len(blocks)-1]
		case value == "":
		case section == "libdefaults" && len(blocks) == 0:
			c.defaults[key] = cmp.Or(c.defaults[key], value)
		case section == "domain_realm":
			key = strings.ToLower(key)
			c.domains[key] = cmp.Or(c.domains[key], value)
		case section == "realms" && len(blocks) == 1 && key == "kdc":
			c.addKDCs(blocks[0], value)
		}
		if err != nil {
			return err
		}
	}
	return nil
}

func (c *krb5Conf) readFolder(dir string) error {
	entries, err := os.ReadDir(dir)
	for _, e := range entries {
		if err == nil && !e.IsDir() && krb5File.MatchString(e.Name()) {
			err = c.read(filepath.Join(dir, e.Name()))
		}
	}
	return err
}

func (c *krb5Conf) addKDCs(realm, addresses string) {
	for address := range strings.FieldsSeq(addresses) {
		if _, _, err := net.SplitHostPort(address); err != nil {
			address = net.JoinHostPort(strings.Trim(address, "[]"), "88")
		}
		c.kdcs[realm] = append(c.kdcs[realm], address)
	}
}

// forClient returns the settings in the library's form.
func (c *krb5Conf) forClient() *config.Config {
	out := config.New()
	for domain, realm := range c.domains {
		out.DomainRealm[domain] = realm
		if !strings.HasPrefix(domain, ".") { // as in kinit, the entry also applies to all hosts in the domain
			out.DomainRealm["."+domain] = cmp.Or(c.domains["."+domain], realm)
		}
	}
	for realm, kdcs := range c.kdcs {
		out.Realms = append(out.Realms, config.Realm{Realm: realm, KDC: kdcs})
	}
	d := &out.LibDefaults
	d.DefaultRealm = c.defaults["default_realm"]
	d.DNSLookupKDC = !slices.Contains([]string{"false", "no", "n", "off", "nil", "0"}, strings.ToLower(c.defaults["dns_lookup_kdc"]))
	d.DefaultTktEnctypeIDs, d.DefaultTGSEnctypeIDs = c.keyTypes("default_tkt_enctypes"), c.keyTypes("default_tgs_enctypes")
	if limit, err := strconv.Atoi(c.defaults["udp_preference_limit"]); err == nil {
		d.UDPPreferenceLimit = limit
	}
	return out
}

// keyTypes returns the AES encryption types that a setting names, or all AES types if it names none. It leaves out older types,
// because the Kerberos library cannot use them to log in to a broker.
func (c *krb5Conf) keyTypes(setting string) (named []int32) {
	aes := []int32{
		etypeID.AES256_CTS_HMAC_SHA1_96, etypeID.AES128_CTS_HMAC_SHA1_96, etypeID.AES256_CTS_HMAC_SHA384_192, etypeID.AES128_CTS_HMAC_SHA256_128,
	}
	names := cmp.Or(c.defaults[setting], c.defaults["permitted_enctypes"])
	for name := range strings.FieldsSeq(strings.ReplaceAll(names, ",", " ")) {
		if id := etypeID.EtypeSupported(name); slices.Contains(aes, id) {
			named = append(named, id)
		}
	}
	if len(named) == 0 {
		return aes
	}
	return named
}
