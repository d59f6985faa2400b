package millstream

import (
	"regexp"
	"strings"
)

// The options whose names do not follow from those of their fields in a request.
var optionNames = map[string]string{
	"delay_ms":             "After",
	"unix_ms":              "At",
	"ttl_ms":               "ttl",
	"request.key":          "RequestKey",
	"idempotency":          "IdempotencyKey",
	"if_key_last_id":       "IfKeyLastID",
	"settlements.delay_ms": "Delay",
}

var (
	operationPath = regexp.MustCompile(`^operations\[\d+\]\.\w+\.`)
	// The fields that are members of a struct, or options, with the same name in Go's spelling.
	memberPath = regexp.MustCompile(
		`^((defaults|policy|recurrence|retention|capacity|offload)\.|idempotency_|(every_ms|cron|time_zone|no_overlap_group|keep_due)$)`)
	// The start of the path that is the argument itself.
	argumentPath = regexp.MustCompile(`^(?:defaults\.|policy\.|recurrence\.)`)
	unitSuffix   = regexp.MustCompile(`_(ms|s)$`)
	bareLimit    = regexp.MustCompile(`(?:at least|at most|limit of) \d+$`)
)

// nameOption replaces the field of a request in a node's message, such as policy.backoff.max_ms, by what the user wrote: Backoff.Max.
func nameOption(message, field string) string {
	operation := operationPath.FindString(field)
	path := strings.TrimPrefix(field, operation)
	name, isKnown := optionNames[path]
	if !strings.HasPrefix(message, field) || !isKnown && !memberPath.MatchString(path) {
		return message
	}
	if !isKnown {
		for i, member := range strings.Split(unitSuffix.ReplaceAllString(argumentPath.ReplaceAllString(path, ""), ""), ".") {
			if i > 0 {
				name += "."
			}
			for _, word := range strings.FieldsFunc(member, func(r rune) bool { return r == '_' }) {
				name += strings.ToUpper(word[:1]) + word[1:]
			}
		}
	}
	problem := strings.TrimPrefix(message, field)
	if bareLimit.MatchString(problem) {
		if unit := unitSuffix.FindStringSubmatch(path); unit != nil {
			problem += " " + unit[1]
		} else if strings.HasSuffix(path, "field") || strings.HasSuffix(path, "key") {
			problem += " bytes"
		}
	}
	return operation + name + problem
}
