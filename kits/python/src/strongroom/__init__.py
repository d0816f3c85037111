"""Temporary Strongroom clusters for tests.

    from strongroom import Cluster

    with Cluster(nodes=3) as cluster:
        subprocess.run(["my-program"], env={**os.environ, **cluster.environment}, check=True)

With pytest, use the fixture ``strongroom`` instead.
"""

from strongroom.cluster import Cluster, FaultStatus, NodeStatus
from strongroom.command import StrongroomError
from strongroom.exploration import Failure
from strongroom.fault_plan import FaultPlanWarning

__all__ = ["Cluster", "Failure", "FaultPlanWarning", "FaultStatus", "NodeStatus", "StrongroomError"]
