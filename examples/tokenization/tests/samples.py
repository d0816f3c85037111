"""Card numbers for tests. They belong to nobody."""

VISA, MASTERCARD, AMEX = "4111111111111111", "5555555555554444", "378282246310005"


def is_valid(digits):
    """Applies Luhn's formula, independently of the code under test."""
    products = (int(digit) * (1 + position % 2) for position, digit in enumerate(reversed(digits)))
    return sum(product // 10 + product % 10 for product in products) % 10 == 0


def generated(count, length=16):
    """Returns different valid numbers that begin with 411111."""
    bodies = (f"411111{serial:0{length - 7}}" for serial in range(count))
    return [next(body + digit for digit in "0123456789" if is_valid(body + digit)) for body in bodies]
