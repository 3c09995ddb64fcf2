// Package journal stores records in a [Folder], so that they survive the end of
// the process and a power failure. The caller holds all current records in
// memory. Changes are appended to a file, and from time to time a new file with
// all records replaces it.
//
// An embedded database such as bbolt has no advantage here, because the records
// are in memory anyway. A write takes as long as here: one fsync. bbolt adds
// 0.7 MB and a module to each program, never shrinks its file, and does not
// detect changed bytes in its pages.
//
// # Files
//
//	data               the records
//	names              a record with the name of each map; may be missing
//	lock               empty; locked while a process uses the folder
//	discarded-HASH     records that were removed without the user's request
//	data.removed-HASH  bytes that were in data, but belong to no complete write
//	                   of this folder; likewise for names
//	others             small files of the caller: see Folder.WriteFile
//	*.new              a file that is not complete yet
//
// See format.go for the format of the first two, and of discarded records.
package journal
