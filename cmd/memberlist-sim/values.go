package main

import (
	"errors"
	"fmt"
	"math"
	"strconv"
	"strings"
	"time"

	"github.com/memberlist/memberlist/internal/util/text"
)

// The parsers of flags. Their errors say what is expected; package flag adds the
// name and the value. The limits of single flags are in check.go.

// value is a flag.Value with one of these parsers. The values of package flag
// report only "parse error".
type value[T comparable] struct {
	target *T
	parse  func(string) (T, error)
}

// valueOf stores the default in target, and returns the flag.Value for it.
func valueOf[T comparable](target *T, initial T, parse func(string) (T, error)) value[T] {
	*target = initial
	return value[T]{target, parse}
}

// Set implements flag.Value.
func (v value[T]) Set(s string) (err error) {
	*v.target, err = v.parse(s)
	return err
}

// String implements flag.Value. The help text omits a default that is "".
func (v value[T]) String() string {
	var zero T
	if v.target == nil || *v.target == zero {
		return ""
	}
	return fmt.Sprint(*v.target)
}

func parseDuration(s string) (time.Duration, error) {
	var d text.DurationFlag
	err := d.Set(s)
	return time.Duration(d), err
}

// parseInt accepts the forms of package flag, such as 1_000.
func parseInt(s string) (int, error) {
	x, err := strconv.ParseInt(strings.TrimSpace(s), 0, 32)
	if err != nil {
		return 0, fmt.Errorf("must be a whole number, at most %d", math.MaxInt32)
	}
	return int(x), nil
}

// parseCount parses a decimal number that is not negative.
func parseCount(s string) (int, error) {
	x, err := strconv.Atoi(strings.TrimSpace(s))
	switch {
	case err != nil:
		return 0, fmt.Errorf("must be a whole number from 0 to %d", math.MaxInt)
	case x < 0:
		return 0, fmt.Errorf("%d is negative", x)
	}
	return x, nil
}

func parseSeed(s string) (uint64, error) {
	x, err := strconv.ParseUint(strings.TrimSpace(s), 0, 64)
	if err != nil {
		return 0, fmt.Errorf("must be a whole number from 0 to %d", uint64(math.MaxUint64))
	}
	return x, nil
}

func parseBool(s string) (bool, error) {
	x, err := strconv.ParseBool(strings.TrimSpace(s))
	if err != nil {
		return false, errors.New("must be true or false")
	}
	return x, nil
}

func parseNumber(s string) (float64, error) {
	x, err := strconv.ParseFloat(strings.TrimSpace(s), 64)
	if err != nil {
		return 0, errors.New("must be a number, such as 2 or 0.5")
	}
	return x, nil
}

// parseFraction parses "0.1" or "10%".
func parseFraction(s string) (float64, error) {
	number, isPercent := strings.CutSuffix(strings.TrimSpace(s), "%")
	x, err := parseNumber(number)
	switch {
	case err != nil:
		return 0, errors.New("must be a fraction from 0 to 1, or a percentage from 0% to 100%")
	case isPercent:
		return x / 100, nil
	}
	return x, nil
}

// parseMembers parses a number of members, such as "5", or a percentage of all
// members, such as "10%". The result for a percentage is at least 1. total is
// the number of all members.
func parseMembers(s string, total int) (int, error) {
	percent, isPercent := strings.CutSuffix(s, "%")
	if !isPercent {
		x, err := strconv.Atoi(s)
		if err != nil {
			return 0, fmt.Errorf("must be a number of members from 0 to %d, or a percentage such as 10%%", total)
		}
		return x, nil
	}
	x, err := parseNumber(percent)
	if err != nil || !(x > 0 && x <= 100) { // rejects NaN, too
		return 0, fmt.Errorf("invalid percentage %.20s: must be above 0%% and at most 100%%", s)
	}
	return max(1, int(math.Round(x*float64(total)/100))), nil
}

// parseList parses a comma-separated list. parseOne parses one element.
func parseList[T any](s string, parseOne func(string) (T, error)) (list []T, err error) {
	for word := range strings.SplitSeq(s, ",") {
		x, err := parseOne(strings.TrimSpace(word))
		if err != nil {
			return nil, err
		}
		list = append(list, x)
	}
	return list, nil
}
