# `crm cluster update` uses ssh.
install -D -m 600 -t /etc/lab "$VIGIL_LAB_SHARED"/key{,.pub}
printf '%s\n' 'AuthorizedKeysFile /etc/lab/key.pub' 'HostKey /etc/lab/key' 'UsePAM no' \
    "SetEnv HOME=/etc/lab PATH=$PATH VIGIL_RUN_DIR=$VIGIL_RUN_DIR VIGIL_CONFIG=$VIGIL_CONFIG" > /etc/ssh/sshd_config.d/lab.conf
printf '%s\n' 'IdentityFile /etc/lab/key' 'IdentitiesOnly yes' 'StrictHostKeyChecking no' 'UserKnownHostsFile /dev/null' \
    'LogLevel ERROR' > /etc/ssh/ssh_config.d/lab.conf
usermod --password '*' root
systemctl add-wants lab.target ssh.service
systemctl start ssh
