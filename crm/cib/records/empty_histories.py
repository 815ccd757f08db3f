"""Names the note with which the policy engine tells an executor that a stop rests on an empty history.

An `lrm_resource` without entries says that its resource may run. If the resource was deleted from the configuration,
the cluster stops it without a probe. Only the executor knows its parameters, and only while it may really run.
"""

from typing import Final

IF_ACTIVE: Final = "only_if_active"
"""The meta-attribute of a stop that needs no agent if the executor knows that the resource is inactive."""
