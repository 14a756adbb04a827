// Package findings lets the judges of the models and of the nemesis ask about the findings of status
// and explain by their reasons and subjects. Their sentences are for people, and may change.
package findings
