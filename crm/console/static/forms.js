// Helps with the forms that change the configuration. They work without it.
"use strict";
