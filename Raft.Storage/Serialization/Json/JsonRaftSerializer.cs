using System.Text.Json;
using System.Text.Json.Serialization.Metadata;

namespace Raft.Storage.Serialization;

/// <summary>
/// Serializes with System.Text.Json, using only the type metadata of the given options, so that source-generated
/// options need no reflection.
/// </summary>
/// <remarks>
/// Serialize and Deserialize use the options unchanged, as release 0.3.0 did. The later formats are derived from the
/// same options: Extend gives that of 0.4.0, and Describe the current images.
/// </remarks>
internal sealed class JsonRaftSerializer : IRaftSerializer
{
    private readonly JsonSerializerOptions _options;

    /// <param name="json">The options; they become read-only.</param>
    /// <param name="types">
    /// The types that the options must support. They are checked now, because a missing type would otherwise stop all
    /// nodes at their first snapshot.
    /// </param>
    public JsonRaftSerializer(JsonSerializerOptions json, params ReadOnlySpan<Type> types)
    {
        ArgumentNullException.ThrowIfNull(json);
        if (json.TypeInfoResolver is null)
        {
            throw new ArgumentException(
                "The options have no TypeInfoResolver. Use those of a JsonSerializerContext, or copy "
                + "JsonSerializerOptions.Default.",
                nameof(json));
        }

        json.MakeReadOnly();
        _options = json;
        foreach (Type type in types)
            EnsureKnown(type, nameof(json));
    }

    /// <summary>
    /// Whether object references ($id, $ref) are disabled. References would make the output depend on the order and
    /// identity of objects.
    /// </summary>
    public bool HasNoReferences => _options.ReferenceHandler is null;

    /// <summary>Whether to act as a native program that hides its fields; set by tests.</summary>
    public bool HidesFields { get; init; }

    /// <exception cref="ArgumentException">The options have no metadata for the type.</exception>
    public void EnsureKnown(Type type, string? parameter = null)
    {
        if (!Knows(_options, type))
            throw new ArgumentException($"The context needs [JsonSerializable] for {type}.", parameter);
    }

    public ShapeCatalog Describe(Type type, Type owner, ImagePurpose purpose) =>
        new(_options, type, owner, purpose, !HidesFields && ShapeCatalog.ShowsAllFields);

    /// <summary>
    /// Creates the serializer of release 0.4.0. Restored collections get the comparers of the initial state, if one is
    /// given. A strict serializer refuses data for which the type has no member.
    /// </summary>
    public LegacyFormat Extend(Type type, object? initial, bool isStrict = false) =>
        new(_options, type, initial, isStrict);

    public void Serialize<T>(Stream destination, T value) =>
        JsonSerializer.Serialize(destination, value, TypeInfo<T>());

    public T Deserialize<T>(Stream source) => JsonSerializer.Deserialize(source, TypeInfo<T>())!;

    private static bool Knows(JsonSerializerOptions json, Type type)
    {
        try
        {
            return json.TryGetTypeInfo(type, out _);
        }
        catch (Exception exception) when (exception is InvalidOperationException or NotSupportedException)
        {
            return true; // the properties have no valid contract, which an image of the fields does not need
        }
    }

    private JsonTypeInfo<T> TypeInfo<T>() => _options.GetTypeInfo<T>();
}
