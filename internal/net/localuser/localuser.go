// Package localuser asks Linux which user of this machine is at the other end of a TCP connection.
//
// kcoord's operators are root, the user that kcoord runs as, and the members of that user's own group.
package localuser

import (
	"cmp"
	"errors"
	"fmt"
	"net"
	"os"
	"os/user"
	"runtime"
	"slices"
	"strconv"
	"strings"
)

// IsSupported reports whether the operating system tells who owns a socket.
const IsSupported = runtime.GOOS == "linux"

// The reasons why the user of a connection cannot be determined.
var (
	ErrRemote  = errors.New("the caller is not on kcoord's machine")
	ErrUnknown = errors.New("the operating system does not tell which user calls")
)

// User is a user of this machine.
type User struct {
	ID   int
	Name string // "uid 1234" if the user has no name
}

// ByID returns the user with an id.
func ByID(id int) User {
	if u, err := user.LookupId(strconv.Itoa(id)); err == nil {
		return User{id, u.Username}
	}
	return User{id, fmt.Sprint("uid ", id)}
}

// Find returns the user with a name or a number.
func Find(nameOrID string) (User, error) {
	if u, err := user.Lookup(nameOrID); err == nil {
		nameOrID = u.Uid
	}
	id, err := strconv.ParseUint(nameOrID, 10, 32)
	if err != nil {
		return User{}, fmt.Errorf("/etc/passwd has no user %q", nameOrID)
	}
	return ByID(int(id)), nil
}

// OwnsData reports whether the user is root or the user that kcoord runs as. Such a user can change kcoord's files and its log
// directly.
func (u User) OwnsData() bool { return u.ID == 0 || u.ID == os.Geteuid() }

// IsOperator reports whether the user may use kcoord without credentials.
func (u User) IsOperator() bool {
	if u.OwnsData() {
		return true
	}
	account, err := user.LookupId(strconv.Itoa(u.ID))
	if err != nil || OperatorGroup() == "" {
		return false
	}
	groups, _ := account.GroupIds() // empty after an error
	return slices.Contains(groups, strconv.Itoa(os.Getegid()))
}

// OperatorGroup returns the name of this process's Unix group if its user has the same name, and "" otherwise. Any other group,
// such as "users" or "nogroup", may have members who are not meant to operate kcoord.
func OperatorGroup() string {
	if g, err := user.LookupGroupId(strconv.Itoa(os.Getegid())); err == nil && g.Name == ByID(os.Geteuid()).Name {
		return g.Name
	}
	return ""
}

// NotOperatorError means that the user of a connection is known, but is not an operator.
type NotOperatorError struct{ User }

func (e NotOperatorError) Error() string {
	text := fmt.Sprintf("the user %q may not use this kcoord: use sudo", e.Name)
	_, err := user.LookupId(strconv.Itoa(e.ID)) // fails if the user is not in /etc/passwd; joining a Unix group would not help then
	if group := OperatorGroup(); err == nil && group != "" && group != "root" {
		text += fmt.Sprintf(", or add the user to the group %s", group)
	}
	return text
}

// Operator returns the user at the other end of a connection. It also returns an error if that user is not an operator.
func Operator(nc net.Conn) (User, error) { return asOperator(peerOf(nc)) }

func asOperator(u User, err error) (User, error) {
	if err == nil && !u.IsOperator() {
		return u, NotOperatorError{u}
	}
	return u, err
}

// peerOf returns the user at the other end of a connection.
func peerOf(nc net.Conn) (User, error) {
	id, err := peerID(addressOf(nc.LocalAddr()), addressOf(nc.RemoteAddr()))
	if err != nil {
		return User{}, err
	}
	// Check with an empty write that the connection was not reset. After a reset, another user can open a connection with the
	// same ports, and peerID may have returned that user.
	if _, err := nc.Write(nil); err != nil || mayBeUnmapped(id) {
		return User{}, ErrUnknown
	}
	return ByID(id), nil
}

// mayBeUnmapped reports whether id may be the overflow id, which the kernel shows for every user that is not mapped into this
// process's user namespace.
func mayBeUnmapped(id int) bool {
	overflow, _ := os.ReadFile("/proc/sys/kernel/overflowuid") // empty after an error
	if cmp.Or(strings.TrimSpace(string(overflow)), "65534") != strconv.Itoa(id) {
		return false
	}
	mapped, err := os.ReadFile("/proc/self/uid_map") // the file is missing on a kernel without user namespaces
	return !errors.Is(err, os.ErrNotExist) && !slices.Equal(strings.Fields(string(mapped)), []string{"0", "0", "4294967295"})
}
