// Package archtest checks the structure of the source: which packages may import each other or open connections, that
// the paths in docs/architecture.md exist, and that state machines dispatch every request and use neither clocks
// nor goroutines. kcoord's design depends on this: the packages that decide, such as coordinator/group, must be
// deterministic and independent of disks and networks. Test scripts can then drive them, and every crash can be reproduced.
package archtest
