from shop.settings import *  # noqa: F403
from shop.settings import INSTALLED_APPS

INSTALLED_APPS += ["shop_workflows"]
PENSTOCK = {"TIMEOUT": 240}
