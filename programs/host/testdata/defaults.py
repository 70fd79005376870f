"""redis-py with its default settings: defaults.py URL KEY

It appends each line of its input to a list, and prints ok or the error."""
import sys

import redis

url, key = sys.argv[1:]
client = redis.Redis.from_url(url)
for line in sys.stdin:
    try:
        client.rpush(key, line.strip())
        print("ok", flush=True)
    except redis.RedisError as error:
        print(repr(error), flush=True)
