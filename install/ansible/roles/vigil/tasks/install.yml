- name: Check that there is a package
  ansible.builtin.assert:
    that: vigil_package is search('[.]deb$')
    fail_msg: Set vigil_package to the file that make deb builds, or install Vigil before this role.
    quiet: true

- name: Copy the package
  ansible.builtin.copy: {src: "{{ vigil_package }}", dest: /var/cache/apt/archives/vigil.deb, mode: "0644"}

# The recommended packages have the resource agents and the fence agents.
- name: Install the package
  ansible.builtin.command:
    cmd: apt-get install --yes --install-recommends -o DPkg::Lock::Timeout=300 /var/cache/apt/archives/vigil.deb
    creates: /usr/bin/vigil
  environment: {DEBIAN_FRONTEND: noninteractive}
