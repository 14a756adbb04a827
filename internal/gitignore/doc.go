// Package gitignore keeps generated secrets out of git, also in a folder that has a .gitignore of the user's.
package gitignore
