using System.Globalization;
using System.Numerics;
using System.Runtime.CompilerServices;
using System.Runtime.InteropServices;
using System.Text;
using System.Text.Json;

namespace Raft.Storage.Serialization;

/// <summary>
/// Serializes the numeric types with fractions. A value is stored as its digits, which any other type that can hold it
/// reads too. A value that digits do not describe, such as an infinity, is stored as a label and its bits in hex.
/// </summary>
/// <remarks>
/// No two types with one label have the same size, so a reader knows which type the bits belong to.
/// </remarks>
internal static class Fractions
{
    private const string OlderLabel = "bits:";
    private const string NewerLabel = "ieee:";

    // A Decimal128 has 34 digits, a sign, a point, and an exponent or leading zeros.
    private const int MaxLength = 48;

    private static readonly Dictionary<Type, IForm> Forms = new IForm[]
    {
        new Form<Half>(OlderLabel, Half.IsFinite),
        new Form<float>(OlderLabel, float.IsFinite),
        new Form<double>(OlderLabel, double.IsFinite),

        // The digits of a negative zero would lose its sign.
        new Form<decimal>(OlderLabel, static value => value != 0 || !decimal.IsNegative(value)),
        new Form<BFloat16>(NewerLabel, BFloat16.IsFinite),
        new Form<Decimal32>(NewerLabel, Decimal32.IsFinite),
        new Form<Decimal64>(NewerLabel, Decimal64.IsFinite),
        new Form<Decimal128>(NewerLabel, Decimal128.IsFinite),
    }.ToDictionary(form => form.Type);

    /// <summary>The stored form of one type.</summary>
    public interface IForm
    {
        Type Type { get; }

        void Write(Utf8JsonWriter json, object boxed);

        /// <exception cref="FormatException">The type cannot hold the stored number exactly.</exception>
        object Read(ref JsonCursor json);

        /// <summary>The value of a text that has this type's bits; null for any other text.</summary>
        double? ValueOfBits(string text);

        /// <summary>Converts an infinity, a NaN or a zero; null if the type has no such value.</summary>
        object? FromSpecial(double special);
    }

    /// <summary>Null unless the type is a number with fractions.</summary>
    public static IForm? FormOf(Type type) => Forms.GetValueOrDefault(type);

    /// <summary>Converts the stored bits of another type; null for other texts, or if the value does not fit.</summary>
    public static object? FromBitsOfOtherType(IForm form, string text) =>
        Forms.Values.Where(other => other != form).Max(other => other.ValueOfBits(text)) is { } special
            ? form.FromSpecial(special) : null;

    private static bool IsSameNumber(ReadOnlySpan<byte> one, ReadOnlySpan<byte> other) =>
        JsonElement.DeepEquals(JsonElement.Parse(one), JsonElement.Parse(other));

    private sealed class Form<T>(string label, Func<T, bool> hasDigits) : IForm
        where T : unmanaged, INumber<T>
    {
        public Type Type => typeof(T);

        public void Write(Utf8JsonWriter json, object boxed)
        {
            T value = (T)boxed;
            Span<byte> digits = stackalloc byte[MaxLength];
            if (hasDigits(value) && value.TryFormat(digits, out int length, default, CultureInfo.InvariantCulture))
                json.WriteRawValue(digits[..length], skipInputValidation: true);
            else
                json.WriteStringValue(label + Convert.ToHexString(MemoryMarshal.AsBytes(new Span<T>(ref value))));
        }

        public object Read(ref JsonCursor json)
        {
            if (json.Token == JsonTokenType.String && FromBits(json.GetString()) is { } special)
                return special;

            ReadOnlySpan<byte> stored = json.GetNumber();
            T value = T.Parse(stored, NumberStyles.Float, CultureInfo.InvariantCulture);
            Span<byte> digits = stackalloc byte[MaxLength];

            // The type holds the number exactly if it formats it as the same number, perhaps in another spelling.
            return value.TryFormat(digits, out int length, default, CultureInfo.InvariantCulture)
                && (stored.SequenceEqual(digits[..length])
                    || (T.IsFinite(value) && IsSameNumber(stored, digits[..length])))
                ? value : throw new FormatException($"{typeof(T).Name} cannot hold {Encoding.UTF8.GetString(stored)}.");
        }

        public double? ValueOfBits(string text) => FromBits(text) is { } value ? double.CreateSaturating(value) : null;

        public object? FromSpecial(double special) =>
            T.CreateSaturating(special) is var value && double.CreateSaturating(value).Equals(special) ? value : null;

        private T? FromBits(string text) =>
            text.StartsWith(label, StringComparison.Ordinal) && text.Length == label.Length + (2 * Unsafe.SizeOf<T>())
                ? MemoryMarshal.Read<T>(Convert.FromHexString(text.AsSpan(label.Length))) : null;
    }
}
