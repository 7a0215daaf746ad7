// Package demo shows a newcomer what kcoord does. Each part has its own file, processes and temporary folder, so it also
// runs alone. The demo prints a result only after it has checked it.
//
// No check depends on the speed of the machine:
//
//   - The demo builds the coordinator's requests itself. A client library would join a group again on its own, and
//     would not send the requests that kcoord must refuse.
//   - Sessions and transactions time out much later than a step.
//   - Each start listens on new ports, because another program may take a port while kcoord is down.
//   - A quorum may hold an election at any time, so its steps repeat their requests until they see the result.
package demo
