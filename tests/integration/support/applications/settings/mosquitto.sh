printf 'listener 1883\nallow_anonymous true\nmax_queued_messages 100000\n' > /etc/mosquitto/conf.d/site.conf
