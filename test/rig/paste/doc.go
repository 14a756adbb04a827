// Package paste gives printed commands to a real shell, as an operator would, and reports how the shell has split
// them. No program runs: the shell finds none, and works in a temporary folder.
package paste
