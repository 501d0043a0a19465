using System.Diagnostics.CodeAnalysis;
using System.Globalization;
using System.Numerics;
using System.Reflection;
using System.Runtime.CompilerServices;
using System.Runtime.InteropServices;
using System.Runtime.Serialization;
using System.Text;
using System.Text.Json;
using System.Text.Json.Serialization;
using System.Text.Unicode;

namespace Raft.Storage.Serialization;

/// <summary>A member of an enum.</summary>
/// <param name="Name">Its stored name.</param>
/// <param name="Note">Its name in the <see cref="ImageNotes"/>, if it shares its value.</param>
/// <param name="Value">Its value.</param>
internal sealed record EnumMember(string Name, string Note, object Value)
{
    public decimal Number => Convert.ToDecimal(Value, CultureInfo.InvariantCulture);
}

/// <summary>
/// Serializes a scalar, such as a number, string, time or enum, so that it is restored bit for bit. A JSON value that
/// the type cannot hold exactly is an error, so a field may change its type between builds of the application only if
/// its values fit.
/// </summary>
/// <remarks>
/// An enum is stored by name. The writer adds notes to the data (<see cref="ImageNotes"/>), with the numbers that the
/// names had in its build. If a later build cannot read the data as it is, <c>Adapt</c> rewrites each value.
/// </remarks>
internal sealed class ScalarShape(Type type, Action<Utf8JsonWriter, object> write, ScalarShape.Reading read)
    : Shape(type)
{
    private const string LocalPrefix = "local:";

    private static readonly CultureInfo Invariant = CultureInfo.InvariantCulture;

    private static readonly Dictionary<Type, (Action<Utf8JsonWriter, object>, Reading)> BuiltIn = new()
    {
        [typeof(string)] = ((json, value) => WriteText(json, (string)value), ReadText),
        [typeof(char)] = ((json, value) => WriteText(json, [(char)value]), (ref json) => ReadText(ref json).Single()),
        [typeof(bool)] = ((json, value) => json.WriteBooleanValue((bool)value), (ref json) => json.Reader.GetBoolean()),
        [typeof(byte)] = ((json, value) => json.WriteNumberValue((byte)value), (ref json) => json.Reader.GetByte()),
        [typeof(sbyte)] = ((json, value) => json.WriteNumberValue((sbyte)value), (ref json) => json.Reader.GetSByte()),
        [typeof(short)] = ((json, value) => json.WriteNumberValue((short)value), (ref json) => json.Reader.GetInt16()),
        [typeof(ushort)] =
            ((json, value) => json.WriteNumberValue((ushort)value), (ref json) => json.Reader.GetUInt16()),
        [typeof(int)] = ((json, value) => json.WriteNumberValue((int)value), (ref json) => json.Reader.GetInt32()),
        [typeof(uint)] = ((json, value) => json.WriteNumberValue((uint)value), (ref json) => json.Reader.GetUInt32()),
        [typeof(long)] = ((json, value) => json.WriteNumberValue((long)value), (ref json) => json.Reader.GetInt64()),
        [typeof(ulong)] = ((json, value) => json.WriteNumberValue((ulong)value), (ref json) => json.Reader.GetUInt64()),
        [typeof(nint)] = Number<nint>(),
        [typeof(nuint)] = Number<nuint>(),
        [typeof(Int128)] = Number<Int128>(),
        [typeof(UInt128)] = Number<UInt128>(),
        [typeof(BigInteger)] = Number<BigInteger>(),
        [typeof(Guid)] = ((json, value) => json.WriteStringValue((Guid)value), (ref json) => json.Reader.GetGuid()),
        [typeof(DateTime)] = (WriteTime, (ref json) => ReadTime(ref json)),
        [typeof(DateTimeOffset)] =
            ((json, value) => json.WriteStringValue((DateTimeOffset)value), (ref json) => ReadOffsetTime(ref json)),
        [typeof(TimeSpan)] = Text("c", text => TimeSpan.ParseExact(text, "c", Invariant)),
        [typeof(DateOnly)] = Text("O", text => DateOnly.ParseExact(text, "O", Invariant)),
        [typeof(TimeOnly)] = Text("O", text => TimeOnly.ParseExact(text, "O", Invariant)),
    };

    public delegate object Reading(ref JsonCursor cursor);

    public Func<object, string>? EnumText { get; private init; }

    /// <summary>For an enum of the program without flags, the members that share their value with another.</summary>
    public EnumMember[] Aliases { get; private init; } = [];

    private List<EnumMember>? EnumMembers { get; init; }

    private Fractions.IForm? Fraction { get; init; }

    /// <summary>Null if the type is not a scalar.</summary>
    public static ScalarShape? For(Type type) => type.IsEnum ? ForEnum(type) : ForBuiltIn(type) ?? ForFraction(type);

    private static ScalarShape? ForFraction(Type type) =>
        Fractions.FormOf(type) is { } form ? new ScalarShape(type, form.Write, form.Read) { Fraction = form } : null;

    private static ScalarShape? ForBuiltIn(Type type) =>
        BuiltIn.TryGetValue(type, out (Action<Utf8JsonWriter, object> Write, Reading Read) known)
            ? new ScalarShape(type, known.Write, known.Read) : null;

    public void Write(Utf8JsonWriter json, object value) => write(json, value);

    public object Read(ref JsonCursor cursor) => read(ref cursor);

    /// <summary>
    /// Handles a stored alias whose number this build has changed. If Latest = V2 has become Latest = V3, a stored
    /// "Latest" yields "V2", which still has the stored number. Returns null for other names. Reflection does not show
    /// which of two names is the alias, so a writer notes the numbers of both.
    /// </summary>
    public string? FindOriginal(string name, JsonElement? notes) =>
        Array.Find(Aliases, one => one.Name == name) is { } alias
        && ImageNotes.FindNumber(notes, alias.Note)?.GetDecimal() is { } number && number != alias.Number
            ? FindUnchangedMember(number, notes) : null;

    // The name of the member that has this number both in this build and in the writer's notes.
    private string? FindUnchangedMember(decimal number, JsonElement? notes) => EnumMembers!.Find(
        one => one.Number == number && ImageNotes.FindNumber(notes, one.Note)?.GetDecimal() == number)?.Name;

    /// <summary>
    /// Rewrites a value that was stored as another type in this type's form. If that would lose information, the value
    /// is written unchanged.
    /// </summary>
    public void Adapt(JsonElement stored, Utf8JsonWriter json, JsonElement? notes)
    {
        // If the member was an enum, its stored name becomes the number that the writer has noted.
        if (!Type.IsEnum && Type != typeof(string) && Type != typeof(char))
            stored = ImageNotes.FindNumber(notes, stored) ?? stored;

        if (stored.ValueKind == JsonValueKind.Number && Fraction is null && double.IsFinite(stored.GetDouble())
            && BigInteger.TryParse(stored.GetRawText(), NumberStyles.Float, Invariant, out BigInteger whole))
        {
            // A whole number such as 2.0 or 1E+3 gets the form of an integer.
            json.WriteRawValue(whole.ToString(Invariant));
        }
        else if (Type == typeof(string) && IsUri(stored))
        {
            // The member was a Uri, of which the text is kept.
            stored[0].WriteTo(json);
        }
        else if (Fraction is not null && Fractions.FromBitsOfOtherType(Fraction, $"{stored}") is { } special)
        {
            // The member had another type with fractions, and holds an infinity or a NaN.
            Write(json, special);
        }
        else if (stored.ValueKind == JsonValueKind.String && stored.GetString() is { } text
            && (RespellTime(text) ?? FindOriginal(text, notes)) is { } respelled)
        {
            // The member had another type of time, or holds an enum's alias that has been redefined.
            json.WriteStringValue(respelled);
        }
        else
        {
            json.WriteRawValue(JsonMarshal.GetRawUtf8Value(stored), skipInputValidation: true);
        }
    }

    // A Uri is stored as its text and whether it is absolute.
    private static bool IsUri(JsonElement stored) =>
        StoredGraph.IsArrayOf(stored, 2)
        && stored[1].ValueKind is JsonValueKind.True or JsonValueKind.False;

    // Converts a UTC time to a DateTime, an extreme DateTime to a DateTimeOffset, and a midnight to a DateOnly. Any
    // other conversion would need a time zone, which may differ between nodes.
    private string? RespellTime(string text) =>
        Type == typeof(DateTime) ? text.Replace("+00:00", "Z", StringComparison.Ordinal)
        : Type == typeof(DateTimeOffset) && IsMinOrMaxTime(text) ? $"{text}Z"
        : Type == typeof(DateOnly) && text.Split('T') is [{ } date, "00:00:00" or "00:00:00Z"] ? date : null;

    private static bool IsMinOrMaxTime(string text) => text is "0001-01-01T00:00:00" or "9999-12-31T23:59:59.9999999";

    /// <summary>
    /// Members are stored by name, so that a new member may shift the numbers of the others. Flags are named one by
    /// one, and an alias by the first member with its value, because a later build may redefine All or Latest.
    /// </summary>
    [UnconditionalSuppressMessage("Trimming", "IL2070", Justification = "The members of an enum are never trimmed.")]
    private static ScalarShape ForEnum(Type type)
    {
        Dictionary<string, string> storedNames = []; // the stored name for a name in the source
        Dictionary<string, string> sourceNames = []; // the reverse
        Dictionary<ulong, string> namesByBits = []; // the stored name for a value, or for a single flag
        List<EnumMember> all = []; // filled only for the program's enums without flags
        bool isFlags = type.IsDefined(typeof(FlagsAttribute));
        foreach (FieldInfo member in type.GetFields(BindingFlags.Public | BindingFlags.Static))
        {
            // A comma separates flags, so a name that contains one is not used.
            string? name = member.GetCustomAttribute<JsonStringEnumMemberNameAttribute>()?.Name;
            if (name is not null && !name.Contains(',') && sourceNames.TryAdd(name, member.Name))
                storedNames[member.Name] = name;

            ulong bits = BitsOf(member.GetValue(null)!);

            // Combinations of flags, such as All, are left out. Among members with one value, the first wins.
            if (!isFlags || BitOperations.PopCount(bits) <= 1)
                namesByBits.TryAdd(bits, Rename(member.Name, storedNames));

            if (!isFlags && !type.IsFramework())
            {
                string text = Rename(member.Name, storedNames);
                all.Add(new EnumMember(text, ImageNotes.NameOf(type, text), member.GetValue(null)!));
            }
        }

        return new ScalarShape(
            type, (json, value) => json.WriteStringValue(TextOf(value)),
            (ref json) => json.Token == JsonTokenType.Number
                ? Enum.Parse(type, Encoding.UTF8.GetString(json.GetNumber())) : Parse(json.GetString()))
        {
            EnumText = TextOf,
            Aliases = [.. all.GroupBy(one => one.Value).Where(names => names.Count() > 1).SelectMany(names => names)],
            EnumMembers = all,
        };

        string TextOf(object value) => namesByBits.GetValueOrDefault(BitsOf(value)) ?? FlagNamesOrNumber(value);

        object Parse(string text) => Enum.TryParse(type, Rename(text, sourceNames), out object? value) ? value
            : throw new SerializationException(
                $"The data has '{text}', which {type.DisplayName()} lacks. If a newer build wrote it, deploy that "
                + "build. If a member was renamed, give it the old name in [JsonStringEnumMemberName].");

        // Names the flags from the lowest bit upwards, and clears each. If any has no name, the number is written.
        string FlagNamesOrNumber(object value)
        {
            (string? text, ulong rest) = (null, BitsOf(value));
            for (; isFlags && rest != 0 && namesByBits.TryGetValue(LowestBit(rest), out string? flag); rest &= rest - 1)
                text = text is null ? flag : $"{text}, {flag}";

            return rest == 0 && text is not null ? text
                : Convert.ToDecimal(value, Invariant).ToString(Invariant);
        }

        static ulong LowestBit(ulong flags) => flags & ~(flags - 1);

        // A boxed enum can be unboxed as its underlying type. ToInt64 would overflow for a large ulong.
        static ulong BitsOf(object value) => unchecked(Type.GetTypeCode(value.GetType()) switch
        {
            TypeCode.Int32 => (uint)(int)value,
            TypeCode.UInt64 => (ulong)value,
            _ => (ulong)Convert.ToInt64(value, Invariant),
        });

        // Translates one name, or each name in a list such as "Read, Write".
        static string Rename(string flags, Dictionary<string, string> names) => names.Count == 0 ? flags
            : string.Join(", ", flags.Split(", ").Select(flag => names.GetValueOrDefault(flag, flag)));
    }

    /// <summary>
    /// JSON has no strings with half a surrogate pair. Such a text is written as ["utf-16", its bytes in Base64].
    /// </summary>
    private static void WriteText(Utf8JsonWriter json, ReadOnlySpan<char> text)
    {
        if (Utf16.IsValid(text))
        {
            json.WriteStringValue(text);
            return;
        }

        json.WriteStartArray();
        json.WriteStringValue("utf-16"u8);
        json.WriteBase64StringValue(MemoryMarshal.AsBytes(text));
        json.WriteEndArray();
    }

    private static string ReadText(ref JsonCursor json)
    {
        if (json.Token != JsonTokenType.StartArray)
            return json.GetString();

        if (json.Next() != JsonTokenType.String || json.GetString() != "utf-16")
            throw new FormatException("An array is not a string.");

        json.Next();
        string text = new(MemoryMarshal.Cast<byte, char>(json.GetBytes()));
        json.Expect(JsonTokenType.EndArray);
        return text;
    }

    /// <summary>
    /// Writes a local time as its bits. Its usual text has an offset, so a reader in another time zone would convert
    /// it.
    /// </summary>
    private static void WriteTime(Utf8JsonWriter json, object value)
    {
        DateTime time = (DateTime)value;
        if (time.Kind == DateTimeKind.Local)
            json.WriteStringValue(LocalPrefix + Unsafe.BitCast<DateTime, ulong>(time).ToString(Invariant));
        else
            json.WriteStringValue(time);
    }

    // Reads the two forms of WriteTime. A text with an offset would parse as a local time, and is refused.
    private static DateTime ReadTime(ref JsonCursor json) =>
        json.Reader.TryGetDateTime(out DateTime time) && time.Kind != DateTimeKind.Local ? time
        : ReadLocalTime(ref json);

    private static DateTime ReadLocalTime(ref JsonCursor json) =>
        json.GetString() is var text && text.StartsWith(LocalPrefix, StringComparison.Ordinal)
            ? Unsafe.BitCast<ulong, DateTime>(ulong.Parse(text.AsSpan(LocalPrefix.Length), Invariant))
            : throw new FormatException($"'{text}' is not a DateTime.");

    private static DateTimeOffset ReadOffsetTime(ref JsonCursor json) =>
        EndsWithOffset(json.Reader.ValueSpan)
            ? json.Reader.GetDateTimeOffset() : throw new FormatException("The stored time has no offset.");

    private static bool EndsWithOffset(ReadOnlySpan<byte> time) =>
        time is [.., (byte)'Z'] or [.., (byte)'+' or (byte)'-', _, _, (byte)':', _, _];

    // Text and Number each create a type's writer and reader for the BuiltIn table.
    private static (Action<Utf8JsonWriter, object>, Reading) Text<T>(string format, Func<string, T> parse)
        where T : IFormattable => (
            (json, value) => json.WriteStringValue(((T)value).ToString(format, Invariant)),
            (ref json) => parse(json.GetString()));

    private static (Action<Utf8JsonWriter, object>, Reading) Number<T>()
        where T : INumber<T> => (
            (json, value) => json.WriteRawValue(((T)value).ToString(null, Invariant), skipInputValidation: true),
            (ref json) => T.Parse(json.GetNumber(), NumberStyles.Integer, Invariant));
}
