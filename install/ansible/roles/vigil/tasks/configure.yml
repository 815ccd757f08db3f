# A change without quorum may be lost.
- name: Wait for quorum
  ansible.builtin.command: vigil cluster quorum --json
  register: vigil_quorum
  until: vigil_quorum.rc == 0 and (vigil_quorum.stdout | from_json).quorate
  retries: "{{ vigil_wait_seconds | int // 3 }}"
  delay: 3
  changed_when: false
  when: not ansible_check_mode

- name: Wait until the cluster is idle
  ansible.builtin.command: vigil cluster wait --timeout {{ vigil_wait_seconds }}
  changed_when: false
  when: not ansible_check_mode

# Ansible would log the configuration with its passwords. Vigil's answer hides them, so the next task shows that.
- name: Apply the configuration
  ansible.builtin.command:
    cmd: >-
      vigil --wait {{ '--force' if vigil_force | bool else '' }} configure apply --json --file -
      {{ '--exactly' if vigil_exactly | bool else '' }} {{ '--plan' if ansible_check_mode else '' }}
    stdin: "{{ vigil_configuration }}"
  check_mode: false
  register: vigil_applied
  changed_when: vigil_applied.rc in [0, 3] and (vigil_applied.stdout | from_json).changed
  failed_when: false
  no_log: true

- name: Show the difference, or why it is refused
  ansible.builtin.debug:
    msg: "{{ ((vigil_applied.stdout | from_json).difference if vigil_applied.stdout else []) + vigil_applied.stderr_lines }}"
  when: vigil_applied is changed or vigil_applied.rc != 0
  failed_when: vigil_applied.rc not in [0, 3]
