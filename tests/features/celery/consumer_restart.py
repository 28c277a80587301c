"""A worker with this module in `imports` restarts its consumer on the control command `restart_consumer`."""

from celery.worker.control import control_command
from penstock.celery._http import BrokerUnavailable


@control_command()
def restart_consumer(state):
    def fail():
        raise BrokerUnavailable("the test restarts the consumer")

    state.consumer.connection.transport.call_soon(fail)
