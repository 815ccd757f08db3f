galaxy_info:
  role_name: vigil
  namespace: vigil
  author: The Vigil project
  description: Installs Vigil, forms the cluster and applies its configuration.
  license: Apache-2.0
  min_ansible_version: "2.14"
dependencies: []
