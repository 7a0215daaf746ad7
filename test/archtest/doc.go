// Package archtest checks which packages may import each other, and that state machines use neither clocks nor
// goroutines. kcoord's design depends on this: the packages that decide, such as coordinator/group, must be
// deterministic and independent of disks and networks. Test scripts can then drive them, and every crash can be
// reproduced.
package archtest
