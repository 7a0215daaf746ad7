// Package usererror marks errors that the user can fix. Their messages say how, and kcoord exits with code 2.
//
// Of the other folders in cmd/internal, it may import none.
package usererror
