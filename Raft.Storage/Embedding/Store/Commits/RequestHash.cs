using System.Buffers.Binary;
using System.Collections.Concurrent;
using System.Collections.Frozen;
using System.Collections.Immutable;
using System.Runtime.InteropServices;
using System.Security.Cryptography;
using System.Text;
using System.Text.Json;
using Raft.Storage.Typed;

namespace Raft.Storage.Store;

/// <summary>Hashes the requests of one type, so that a retry has the same hash in any process and build.</summary>
/// <remarks>
/// The hash covers the stored fields by name, and the name of the type unless that is anonymous. It leaves out members
/// that are null, 0 or false, since a later build may have added them. Hashes are stored, so these rules are frozen.
/// </remarks>
internal sealed class RequestHash(Type type, StateTypes types, ImageFormat format)
{
    public const int Size = 16;

    // These enumerate in another order in each process.
    private static readonly Type[] HashOrdered =
    [
        typeof(ImmutableDictionary<,>), typeof(ImmutableHashSet<>), typeof(IImmutableDictionary<,>),
        typeof(IImmutableSet<>), typeof(FrozenDictionary<,>), typeof(FrozenSet<>), typeof(ConcurrentDictionary<,>),
    ];

    private readonly byte[] _name = type.IsGenerated() ? [] : Encoding.UTF8.GetBytes(type.Name);

    // An image does not show the class of a collection. So in a request with one of those, no order counts.
    private readonly bool _ignoresOrder = Array.Exists(types.Places, place => Array.Exists(HashOrdered, place.Type.Is));

    /// <exception cref="System.Runtime.Serialization.SerializationException">It cannot be serialized.</exception>
    public byte[] Of(object request)
    {
        using JsonDocument image = JsonDocument.Parse(format.ToBytes(request), ImageFormat.AnyDepth);
        using MemoryStream canonical = new();
        canonical.Write(_name);
        foreach (JsonElement part in image.RootElement.EnumerateArray().Where(part => !IsNotes(part)))
            Write(part, canonical, isElement: false);

        return HashOf(canonical);
    }

    private static bool IsNotes(JsonElement part) =>
        part.ValueKind == JsonValueKind.Object && part.TryGetProperty(ImageFormat.Notes.EncodedUtf8Bytes, out _);

    private static byte[] HashOf(MemoryStream bytes) =>
        SHA256.HashData(bytes.GetBuffer().AsSpan(0, (int)bytes.Length))[..Size];

    private void Write(JsonElement value, MemoryStream to, bool isElement)
    {
        if (value.ValueKind == JsonValueKind.Object)
            WriteMembers(value, to);
        else if (value.ValueKind == JsonValueKind.Array)
            WriteElements(value, to, isOrdered: isElement || !_ignoresOrder); // an element may be a key and its value
        else
            to.Write(JsonMarshal.GetRawUtf8Value(value));

        to.WriteByte((byte)',');
    }

    private void WriteMembers(JsonElement value, MemoryStream to)
    {
        to.WriteByte((byte)'{');
        foreach (JsonProperty member in value.EnumerateObject().OrderBy(member => member.Name, StringComparer.Ordinal))
        {
            if (ImageNotes.IsZero(JsonMarshal.GetRawUtf8Value(member.Value)))
                continue;

            // The layout of a concurrent dictionary depends on its capacity, and on the machine's processors.
            if (_ignoresOrder && member.NameEquals(ImageFormat.Layout.EncodedUtf8Bytes))
                continue;

            to.Write(JsonMarshal.GetRawUtf8PropertyName(member));
            to.WriteByte((byte)'"');
            Write(member.Value, to, isElement: false);
        }

        to.WriteByte((byte)'}');
    }

    private void WriteElements(JsonElement value, MemoryStream to, bool isOrdered)
    {
        to.WriteByte((byte)'[');
        UInt128 sum = 0;
        foreach (JsonElement element in value.EnumerateArray())
        {
            using MemoryStream? own = isOrdered ? null : new();
            Write(element, own ?? to, isElement: true);
            sum += own is null ? 0 : BinaryPrimitives.ReadUInt128LittleEndian(HashOf(own));
        }

        to.Write(Encoding.ASCII.GetBytes(FormattableString.Invariant($"{sum}]")));
    }
}
