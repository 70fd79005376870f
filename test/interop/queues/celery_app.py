"""A Celery worker, with a thread that sends a task for each line of the input and prints its result.

Arguments: the port of the server, and the prefix of the keys. Without a prefix the task is a chord, which needs one master.
"""
import sys
import threading

from celery import Celery, bootsteps, chord, exceptions

url, prefix = "redis://127.0.0.1:%s" % sys.argv[1], sys.argv[2]
app = Celery("queues", broker=url, backend=url)
app.conf.broker_transport_options = {"global_keyprefix": prefix}
app.conf.worker_redirect_stdouts = False


class Announce(bootsteps.StartStopStep):
    """Tells when the worker has made its connections, also after it has lost one."""

    requires = ("celery.worker.consumer.tasks:Tasks",)

    def start(self, consumer):
        print("connected", flush=True)


app.steps["consumer"].add(Announce)


@app.task(name="same")
def same(value):
    return value


@app.task(name="join")
def join(values):
    return "".join(values)


def result_of(sent):
    while True:
        try:
            return sent.get(timeout=5, disable_sync_subtasks=False)
        except exceptions.TimeoutError:  # a failover may lose the Pub/Sub message about the result: the next call reads the key
            pass


def produce():
    for line in sys.stdin:
        name = line.strip()
        task = same.s(name) if prefix else chord([same.s(letter) for letter in name], join.s())
        print("done", result_of(task.delay()), flush=True)


threading.Thread(target=produce, daemon=True).start()
app.worker_main(["--quiet", "worker", "--pool=solo", "--without-mingle", "--without-gossip", "--without-heartbeat"])
