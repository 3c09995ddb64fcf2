// Package peers knows the other members: which of them are alive and have which
// spaces ([Roster]), and since when the others are gone ([Departures]). It
// chooses members for a purpose, but sends nothing and knows no entries.
package peers
