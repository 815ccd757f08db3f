printf '[mysqld]\ninnodb_log_file_size=16M\n' > /etc/mysql/conf.d/lab.cnf
cat > /etc/apache2/sites-available/000-default.conf <<END
DocumentRoot /usr/share/wordpress
Alias /wp-content /var/lib/wordpress/wp-content
<Directory /var/lib/wordpress/wp-content>
    Require all granted
</Directory>
END
cat > /etc/wordpress/config-default.php <<'END'
<?php
define('DB_NAME', 'wordpress');
define('DB_USER', 'wordpress');
define('DB_PASSWORD', 'SECRET');
define('WP_CONTENT_DIR', '/var/lib/wordpress/wp-content');
define('WP_HTTP_BLOCK_EXTERNAL', true);
define('AUTOMATIC_UPDATER_DISABLED', true);
define('DISABLE_WP_CRON', true);
END
install -d -o www-data /var/lib/wordpress/wp-content/uploads
install -D /dev/stdin /var/lib/wordpress/wp-content/mu-plugins/lab.php <<'END'
<?php
add_filter('pre_option_uploads_use_yearmonth_folders', '__return_zero');
if (defined('DOING_CRON')) touch('/run/lock/wp-cron');
END
systemctl add-wants lab.target cron.service
systemctl start cron
