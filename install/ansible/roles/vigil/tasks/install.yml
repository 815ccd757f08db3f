- name: Check that there is a package
  ansible.builtin.assert:
    that: vigil_package is search('[.](deb|rpm)$')
    fail_msg: Set vigil_package to a .deb or .rpm of make dist, or install Vigil before this role.
    quiet: true

- name: Copy the package
  ansible.builtin.copy:
    src: "{{ vigil_package }}"
    dest: /var/cache/vigil-package.{{ vigil_package[-3:] }}
    mode: "0644"

# The recommended packages have the resource agents and the fence agents.
# The module apt would need python3-apt on the node.
- name: Install the .deb  # noqa: command-instead-of-module
  when: vigil_package is search('deb$')
  ansible.builtin.command:
    cmd: apt-get install --yes --install-recommends -o DPkg::Lock::Timeout=300 /var/cache/vigil-package.deb
    creates: /usr/bin/vigil
  environment: {DEBIAN_FRONTEND: noninteractive}

- name: Install the .rpm
  when: vigil_package is search('rpm$')
  ansible.builtin.shell:
    cmd: |
      if command -v zypper; then
        zypper --non-interactive install --allow-unsigned-rpm /var/cache/vigil-package.rpm
      else
        dnf install --assumeyes /var/cache/vigil-package.rpm
      fi
    creates: /usr/bin/vigil

- name: Remove the copy
  ansible.builtin.file:
    path: /var/cache/vigil-package.{{ vigil_package[-3:] }}
    state: absent
