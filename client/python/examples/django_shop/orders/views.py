from uuid import UUID

from django import forms
from django.db import connection, transaction
from django.http import HttpRequest, JsonResponse
from django.shortcuts import get_object_or_404
from django.views import View

from orders.models import Order
from orders.tasks import send_receipt


class OrderForm(forms.Form):
    email = forms.EmailField(max_length=254)
    cents = forms.IntegerField(min_value=1, max_value=100_000_000)


class OrderView(View):
    def post(self, request: HttpRequest, order_id: UUID) -> JsonResponse:
        """Places an order. The caller chooses the id, so that it can safely retry the request."""
        form = OrderForm(request.POST)
        if not form.is_valid():
            return JsonResponse({"errors": form.errors}, status=400)
        with transaction.atomic():
            order, created = Order.objects.get_or_create(pk=order_id, defaults=form.cleaned_data)
            if created:
                send_receipt.enqueue_in(connection, order.pk)
        if form.cleaned_data != {"email": order.email, "cents": order.cents}:
            return JsonResponse({"errors": {"id": ["A different order has this id."]}}, status=409)
        return JsonResponse({"receipt": order.receipt}, status=201 if created else 200)

    def get(self, request: HttpRequest, order_id: UUID) -> JsonResponse:
        return JsonResponse({"receipt": get_object_or_404(Order, pk=order_id).receipt})
