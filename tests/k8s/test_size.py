"""The overlays for trying the service fit the node that docs/operations/kubernetes.md names."""

import pytest

from tests.support.deployment.manifests import pods_of, rendered

# Of two cores and 6 GiB, this leaves one of each to the cluster. The pods of kind's control plane request 950m.
ROOM = {"cpu": 1000, "memory": 5 * 1024}
UNITS = {"cpu": {"m": 1, "": 1000}, "memory": {"Mi": 1, "Gi": 1024}}


def request_of(container, resource):
    """In thousandths of a core, or in MiB."""
    text = str(container["resources"]["requests"][resource])
    number = text.rstrip("mMGi")
    return float(number) * UNITS[resource][text.removeprefix(number)]


@pytest.mark.parametrize("resource", ROOM)
@pytest.mark.parametrize("name", ["dev", "pvc", "small"])
def test_an_upgrade_fits_a_node_with_two_cores(name, resource):
    """The migration runs, and each Deployment has a new pod beside its old one."""
    total = 0
    for pods in pods_of(rendered(name)):
        running = sum(request_of(container, resource) for container in pods.spec["containers"])
        starting = [request_of(container, resource) for container in pods.spec.get("initContainers", [])]
        total += max([running, *starting]) * (2 if pods.kind == "Deployment" else 1)

    assert total <= ROOM[resource]
