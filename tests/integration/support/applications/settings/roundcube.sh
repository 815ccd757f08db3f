echo "\$config['product_name'] = 'Post of the lab';" >> /etc/roundcube/config.inc.php
echo 'Alias /roundcube /var/lib/roundcube/public_html' >> /etc/roundcube/apache.conf
a2enconf -q roundcube
