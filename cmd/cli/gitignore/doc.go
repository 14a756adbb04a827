// Package gitignore keeps generated secrets out of git, even in a folder where the user already has a .gitignore.
package gitignore
