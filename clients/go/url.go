package rqlitepp

import (
	"errors"
	"fmt"
	"net"
	"net/url"
	"regexp"
	"strconv"
	"strings"
	"time"
)

var (
	urlPattern  = regexp.MustCompile(`^(?i:rqlite(s?))://(?:([^/?#]*)@)?([^/?#@]+)(?:/([^/?#@]*)/?)?(?:\?([^#]*))?$`)
	hostPattern = regexp.MustCompile(`^(?:\[([0-9a-fA-F:.]+)\]|([\w.-]+))(?::(\d{1,5}))?$`)
)

const optionNames = "edition, failover_timeout, statement_timeout, level, replay, transaction_mode, foreign_keys, " +
	"foreign_keys_after_script, single_connection, scan_type, parse_time, ca, cert, key"

const readCommitted = "read_committed"

type settings struct {
	nodes            []string // HOST:PORT
	prefix           string   // of every path; it selects the database
	user             *url.Userinfo
	usesTLS          bool
	tlsFiles         tlsFiles
	failoverTimeout  time.Duration
	statementTimeout time.Duration // 0: none
	level            string
	lease            string // appended to the level. An older node ignores it, but would take the level "lease" for "weak"
	replay           bool
	edition          string   // empty: any
	transactionMode  string   // empty: the default
	pragmas          []string // for each new connection
	foreignKeys      bool     // the URL turns them on
	singleConnection bool
	scansAny         bool
	parsesAllTimes   bool

	foreignKeysAfterScript string // empty: guard
}

// parseURL never repeats the URL in an error, because it may contain a password.
func parseURL(text string) (*settings, error) {
	s, err := parseSettings(text)
	if _, options, _ := strings.Cut(text, "?"); err != nil && strings.Contains(options, "@") {
		// What looks like an option may be the rest of a password.
		return nil, errors.New("the URL is invalid and has @ after ?; percent-encode ? in a password (%3F), " +
			"and @ in an option (%40)")
	}
	return s, err
}

func parseSettings(text string) (*settings, error) {
	match := urlPattern.FindStringSubmatch(strings.TrimSpace(text))
	if match == nil {
		return nil, errors.New("the URL must look like rqlite://USER:PASSWORD@HOST1:4001,HOST2:4001/DATABASE, " +
			"or begin with rqlites:// for TLS; percent-encode / ? and # in a password")
	}
	s := &settings{failoverTimeout: 30 * time.Second, level: "linearizable", lease: "&lease=auto", replay: true}
	for _, host := range strings.Split(match[3], ",") {
		node, err := parseNode(strings.TrimSpace(host))
		if err != nil {
			return nil, err
		}
		if !oneOf(node, s.nodes...) {
			s.nodes = append(s.nodes, node)
		}
	}
	rawUser, rawPassword, _ := strings.Cut(match[2], ":")
	user, userErr := url.PathUnescape(rawUser)
	password, passwordErr := url.PathUnescape(rawPassword)
	database, databaseErr := url.PathUnescape(match[4])
	options, optionsErr := url.ParseQuery(match[5])
	if userErr != nil || passwordErr != nil || databaseErr != nil || optionsErr != nil {
		return nil, errors.New("the URL is malformed; write % as %25, and separate options with &")
	}
	if match[2] != "" {
		s.user = url.UserPassword(user, password)
	}
	if database != "" {
		s.prefix = "/d/" + url.PathEscape(database)
	}
	for name, values := range options {
		if len(values) > 1 {
			return nil, fmt.Errorf("the URL has the option %s twice", name)
		}
		if err := s.set(name, strings.ToLower(values[0])); err != nil {
			return nil, err
		}
	}
	if s.transactionMode == readCommitted && !options.Has("foreign_keys") { // a parent can be deleted after it was read
		s.foreignKeys, s.pragmas = true, append(s.pragmas, "PRAGMA foreign_keys=true")
	}
	ca, cert, key := options.Get("ca"), options.Get("cert"), options.Get("key")
	var err error
	if match[1] != "" {
		s.usesTLS, s.tlsFiles = true, tlsFiles{ca, cert, key}
		_, err = s.tlsFiles.config()
	} else if ca+cert+key != "" {
		err = errors.New("ca, cert and key need TLS, which rqlites:// enables")
	}
	return s, err
}

func parseNode(text string) (string, error) {
	if match := hostPattern.FindStringSubmatch(text); match != nil {
		port := 4001
		if match[3] != "" {
			port, _ = strconv.Atoi(match[3])
		}
		if port > 0 && port < 65536 {
			return net.JoinHostPort(match[1]+match[2], strconv.Itoa(port)), nil
		}
	}
	return "", errors.New("each host in the URL must be NAME, NAME:PORT or [IPV6]:PORT, separated by commas")
}

func (s *settings) set(name, value string) (err error) {
	switch name {
	case "edition":
		s.edition, err = value, checkChoice(name, value, "1", "2")
	case "failover_timeout":
		s.failoverTimeout, err = parseDuration(name, value)
	case "statement_timeout":
		s.statementTimeout, err = parseDuration(name, value)
	case "level":
		s.level, s.lease, err = value, "", checkChoice(name, value, "lease", "linearizable", "strong", "weak", "none", "auto")
		if value == "lease" {
			s.level, s.lease = "linearizable", "&lease"
		}
	case "transaction_mode":
		s.transactionMode = strings.ReplaceAll(value, " ", "_")
		err = checkChoice(name, s.transactionMode, "deferred", "immediate", "exclusive", "concurrent", readCommitted)
	case "replay":
		s.replay, err = parseSwitch(name, value)
	case "foreign_keys":
		s.foreignKeys, err = parseSwitch(name, value)
		s.pragmas = append(s.pragmas, fmt.Sprint("PRAGMA foreign_keys=", s.foreignKeys))
	case "foreign_keys_after_script":
		s.foreignKeysAfterScript, err = value, checkChoice(name, value, "guard", "keep", "restore")
	case "single_connection":
		s.singleConnection, err = parseSwitch(name, value)
	case "scan_type":
		s.scansAny, err = value == "any", checkChoice(name, value, "nullable", "any")
	case "parse_time":
		s.parsesAllTimes, err = value == "all", checkChoice(name, value, "basic", "all")
	case "ca", "cert", "key":
	default:
		err = fmt.Errorf("unknown option %s; the options are %s", name, optionNames)
	}
	return err
}

func parseSwitch(name, value string) (bool, error) {
	isOn := oneOf(value, "on", "true", "1", "yes")
	if !isOn && !oneOf(value, "off", "false", "0", "no") {
		return false, fmt.Errorf("%s must be on or off", name)
	}
	return isOn, nil
}

func checkChoice(name, value string, choices ...string) error {
	if oneOf(value, choices...) {
		return nil
	}
	return fmt.Errorf("%s must be one of %s", name, strings.Join(choices, ", "))
}

func parseDuration(name, text string) (time.Duration, error) {
	for _, unit := range []string{"", "s"} {
		if duration, err := time.ParseDuration(text + unit); err == nil && duration >= 0 {
			return duration, nil
		}
	}
	return 0, fmt.Errorf("%s must be a number of seconds, or a duration such as 500ms, 30s or 5m", name)
}
