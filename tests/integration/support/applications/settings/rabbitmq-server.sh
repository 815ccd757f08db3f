echo 'loopback_users = none' > /etc/rabbitmq/rabbitmq.conf
# Erlang's busy waiting would take the processors from the other labs.
echo 'SERVER_ADDITIONAL_ERL_ARGS="+S 1 +sbwt none +sbwtdcpu none +sbwtdio none"' >> /etc/rabbitmq/rabbitmq-env.conf
