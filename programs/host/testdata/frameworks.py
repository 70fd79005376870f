"""Runs a job through Celery or RQ with their default settings, and prints "done" and its result.

Arguments: celery or rq, a rediss:// URL, and the name of the master if that is a Sentinel's. SSL_CERT_FILE has the CA.
"""
import os
import ssl
import sys
import threading
from urllib.parse import urlparse

import redis

framework, url, master = sys.argv[1:]
at = urlparse(url)
login = dict(username=at.username, password=at.password, ssl=True)


def run_rq():
    from rq import Queue, Worker

    connection = redis.from_url(url)
    if master:
        connection = redis.Sentinel([(at.hostname, at.port)], sentinel_kwargs=login, **login).master_for(master)
    queue = Queue(connection=connection)
    job = queue.enqueue("operator.add", 40, 2)
    Worker([queue], connection=connection).work(burst=True)
    print("done", job.result, flush=True)


def run_celery():
    from celery import Celery, signals

    location = url.replace("rediss:", "sentinel:") if master else url
    app = Celery("frameworks", broker=location, backend=location)
    app.conf.broker_use_ssl = app.conf.redis_backend_use_ssl = {"ssl_cert_reqs": ssl.CERT_REQUIRED}
    app.conf.worker_redirect_stdouts = False
    if master:
        app.conf.broker_transport_options = app.conf.result_backend_transport_options = {"master_name": master, "sentinel_kwargs": login}
        app.conf.redis_username = at.username  # the result backend does not take it from a sentinel:// URL

    @app.task(name="add")
    def add(a, b):
        return a + b

    def produce():
        while not app.control.ping(limit=1):  # it reaches the worker by PSUBSCRIBE
            pass
        result = add.delay(40, 2)
        print("done", result.get(disable_sync_subtasks=False), flush=True)

    threading.excepthook = lambda failure: (sys.excepthook(*failure[:3]), os._exit(1))
    signals.worker_ready.connect(lambda **_: threading.Thread(target=produce).start(), weak=False)
    app.worker_main(["--quiet", "worker", "--pool=solo", "--task-events"])


{"celery": run_celery, "rq": run_rq}[framework]()
