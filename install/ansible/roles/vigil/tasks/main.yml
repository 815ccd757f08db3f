- name: Set up Vigil
  any_errors_fatal: true
  vars:
    vigil_members: "{{ vigil_files.results | selectattr('stat.exists') | map(attribute='item') | list }}"
    vigil_first: "{{ (vigil_members + ansible_play_batch) | first }}"
    vigil_init: >-
      vigil cluster init --name {{ vigil_cluster_name | quote }} --as {{ inventory_hostname_short | quote }}
      {% for node in vigil_hosts | map('extract', hostvars) %}
      --node {{ (node.inventory_hostname_short ~ '=' ~ node.vigil_address) | quote }}
      {% endfor %}
      {{ vigil_init_options | map('quote') | join(' ') }}
  block:
    - name: Check the inventory
      ansible.builtin.assert:
        that: [inventory_hostname in vigil_hosts, vigil_address is defined]
        fail_msg: Each host must be in vigil_hosts, and needs a vigil_address.
        quiet: true

    - name: Look for Vigil
      ansible.builtin.shell: command -v vigil || true
      register: vigil_program
      changed_when: false
      check_mode: false

    # An upgrade restarts its node. On all nodes at once it would stop the services, so crm cluster update does that.
    - name: Install Vigil
      ansible.builtin.include_tasks: install.yml
      when: not vigil_program.stdout

    - name: Find the nodes that are in the cluster
      ansible.builtin.stat: {path: /etc/vigil/vigil.toml, get_checksum: false, get_mime: false, get_attributes: false}
      delegate_to: "{{ item }}"
      loop: "{{ vigil_hosts }}"
      run_once: true
      register: vigil_files

    - name: Create the cluster
      ansible.builtin.command: {cmd: "{{ vigil_init }}", creates: /etc/vigil/vigil.toml}
      when: not vigil_members and inventory_hostname == vigil_first

    - name: Run the daemons, now and at each boot
      ansible.builtin.systemd: {name: vigild, state: started, enabled: true}
      when: inventory_hostname in vigil_members
      register: vigil_service

    # A handler would run too late: the next tasks need the daemons.
    - name: Wait for the daemons  # noqa: no-handler
      ansible.builtin.command: vigil cluster wait_for_startup {{ vigil_wait_seconds }}
      when: vigil_service is changed
      changed_when: false

    - name: Let the other nodes join, one after the other
      ansible.builtin.include_tasks: join.yml
      loop: "{{ ansible_play_batch | reject('in', vigil_members + [vigil_first]) | list }}"
      loop_control: {loop_var: vigil_newcomer}
      when: inventory_hostname == vigil_newcomer

    # On a member, init writes nothing. It fails with the differences if there are any.
    - name: Compare vigil.toml with the inventory
      ansible.builtin.command: "{{ vigil_init }}"
      when: inventory_hostname in vigil_members
      check_mode: false
      register: vigil_compared
      changed_when: vigil_compared.rc != 0
      failed_when: vigil_compared.rc != 0 and not ansible_check_mode

    - name: Show how vigil.toml differs
      ansible.builtin.debug: {var: vigil_compared.stderr_lines}
      when: vigil_compared.rc | default(0) != 0

    # In check mode, a node that does not run yet cannot compare anything.
    - name: Configure the cluster
      ansible.builtin.include_tasks: configure.yml
      when:
        - vigil_configuration | length > 0
        - inventory_hostname == (vigil_members | select('in', ansible_play_batch) | list + ansible_play_batch) | first
        - not ansible_check_mode or vigil_service.status.ActiveState | default('') == 'active'
