package config

import (
	"strings"
	"testing"
)

func loadWithModules(text string) (*Config, error) {
	c := New(Options{})
	return c, c.Load([]byte(text), Loader{Extra: func(Line) error { return nil }})
}

func TestArgumentsOfRedisBloomReplaceDefaults(t *testing.T) {
	const text = "cf-max-expansions 7\nloadmodule /lib/redisbloom.so INITIAL_SIZE 5000 bf-error-rate 0.5 cf_max_expansions 99\n"
	c, err := loadWithModules(text)
	if err != nil {
		t.Fatal(err)
	}
	if size, rate, expansions := c.Int("bf-initial-size"), c.String("bf-error-rate"), c.Int("cf-max-expansions"); size != 5000 || rate != "0.25" || expansions != 7 {
		t.Errorf("size %d, error rate %s, expansions %d", size, rate, expansions)
	}
	if err := c.Set([][2]string{{"bf-initial-size", "100"}}, SetContext{}); err != nil {
		t.Fatal(err)
	}
	rewritten := string(c.Rewrite([]byte(text), RewriteOptions{}))
	if c, err = loadWithModules(rewritten); err != nil || c.Int("bf-initial-size") != 100 {
		t.Errorf("the rewritten file has lost a value (%v):\n%s", err, rewritten)
	}
}

func TestWrongArgumentsOfRedisBloomStopTheStart(t *testing.T) {
	for _, args := range []string{"SIZE 5", "ERROR_RATE", "ERROR_RATE 1", "INITIAL_SIZE 0"} {
		if _, err := loadWithModules("loadmodule redisbloom.so " + args); err == nil || !strings.Contains(err.Error(), strings.Fields(args)[0]) {
			t.Errorf("%s: %v", args, err)
		}
	}
}

func TestCuckooDirectivesDescribeAFilter(t *testing.T) {
	if _, err := loadWithModules("cf-initial-size 3"); err == nil {
		t.Error("a file with a filter of one bucket is accepted")
	}
	c := New(Options{})
	if err := c.Set([][2]string{{"cf-initial-size", "2"}}, SetContext{}); err == nil || c.Int("cf-initial-size") == 2 {
		t.Errorf("a filter of one bucket is accepted: %v", err)
	}
	if err := c.Set([][2]string{{"cf-initial-size", "2"}, {"cf-bucket-size", "1"}}, SetContext{}); err != nil {
		t.Error(err)
	}
}
