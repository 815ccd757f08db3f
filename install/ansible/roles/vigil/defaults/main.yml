# `crm help reference/automation` explains these variables.
vigil_package: ""
vigil_cluster_name: vigil
# All nodes, also those that --limit leaves out. Otherwise a new node could found a second cluster.
vigil_hosts: "{{ groups['vigil'] }}"
vigil_init_options: []
vigil_configuration: ""
vigil_exactly: false
vigil_force: false
vigil_wait_seconds: 300
