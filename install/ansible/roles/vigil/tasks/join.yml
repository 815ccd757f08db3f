# An invitation brings the keys and the secrets directly from a member. The control machine sees only the token.
- name: Say that the node would join
  ansible.builtin.debug: {msg: "{{ inventory_hostname }} would join {{ vigil_first }}"}
  changed_when: true
  when: ansible_check_mode

- name: Join with an invitation
  when: not ansible_check_mode
  block:
    - name: Make a private file for the token
      ansible.builtin.tempfile: {path: /run, prefix: vigil-invitation.}
      delegate_to: "{{ vigil_first }}"
      register: vigil_letter

    - name: Invite the node
      ansible.builtin.shell: >-
        vigil cluster invite {{ inventory_hostname_short | quote }} --minutes 3
        {% for address in vigil_address.split(',') %} --address {{ address | quote }} {% endfor %}
        > {{ vigil_letter.path }}; code=$?; echo "=ended=" >> {{ vigil_letter.path }}; exit $code
      delegate_to: "{{ vigil_first }}"
      async: 600
      poll: 0
      register: vigil_invitation

    - name: Read the token
      ansible.builtin.shell: >-
        timeout 300 sh -c 'until grep -q -e "--token " -e "=ended=" "$0"; do sleep 0.5; done' {{ vigil_letter.path }};
        awk '$4 == "--token" { print $5; exit }' {{ vigil_letter.path }}
      changed_when: false
      delegate_to: "{{ vigil_first }}"
      register: vigil_token
      no_log: true

    - name: Join the cluster
      ansible.builtin.command: {cmd: vigil cluster join --token -, stdin: "{{ vigil_token.stdout }}"}
      when: vigil_token.stdout is truthy
      register: vigil_joined
      changed_when: true
      failed_when: false
      no_log: true

    - name: Say why the node has not joined
      ansible.builtin.fail: {msg: "{{ vigil_joined.stderr }}"}
      when: vigil_joined.rc | default(0) != 0

    - name: Wait for the end of the invitation
      ansible.builtin.async_status: {jid: "{{ vigil_invitation.ansible_job_id }}"}
      delegate_to: "{{ vigil_first }}"
      register: vigil_invited
      until: vigil_invited is finished
      retries: 60
      delay: 2
  always:
    - name: Remove the token
      ansible.builtin.file: {path: "{{ vigil_letter.path }}", state: absent}
      delegate_to: "{{ vigil_first }}"
      when: vigil_letter.path is defined
