using System.Runtime.CompilerServices;
using System.Text.Json;
using System.Text.Json.Serialization;
using System.Text.Json.Serialization.Metadata;

namespace Raft.Storage.Serialization;

/// <summary>
/// The JSON of release 0.4.0, which includes that of 0.3.0. The code in this folder is frozen: it infers from names and
/// types what is data, and old snapshots and logs must be read with the same inferences. It still writes the timers
/// that old entries set, and the test cluster's digest.
/// </summary>
/// <remarks>
/// There are three ways to serialize, each of which extends the one before:
/// <list type="number">
/// <item>The program's own options ("plain"), as release 0.3.0 used them.</item>
/// <item>Shapes.Options adds public fields, NaN and the infinities.</item>
/// <item>_contract.Options also restores private fields, get-only properties, comparers and stack order.</item>
/// </list>
/// A loss is a text that says how a value differs after being written and read back, or why it cannot be read.
/// </remarks>
internal sealed class LegacyFormat : IRaftSerializer
{
    private readonly Type _type;
    private readonly JsonContract _contract;

    /// <param name="json">The program's options.</param>
    /// <param name="type">The type of the state, command, result or value.</param>
    /// <param name="initial">The initial state, whose comparers a restored state gets.</param>
    /// <param name="isStrict">Whether it only reads, and refuses data that this build has no member for.</param>
    public LegacyFormat(JsonSerializerOptions json, Type type, object? initial = null, bool isStrict = false)
    {
        _type = type;
        JsonSerializerOptions options = Extend(json, includesFields: true);
        try
        {
            options.TryGetTypeInfo(type, out _); // throws if the contract is invalid
        }
        catch (Exception exception) when (exception is InvalidOperationException or NotSupportedException)
        {
            // For example, a field has the JSON name of a property. Public fields are then stored like private ones.
            options = Extend(json, json.IncludeFields);
        }

        // hadFields: whether the program's options included public fields before they were extended.
        // PublishAot also clears IsDynamicCodeSupported during development, so both builds store the same fields.
        Shapes = new TypeShapes(
            type, options, hadFields: json.IncludeFields, usesPrivateFields: RuntimeFeature.IsDynamicCodeSupported);
        _contract = new JsonContract(Shapes, initial, isStrict);
    }

    private TypeShapes Shapes { get; }

    public void Serialize<T>(Stream destination, T value) =>
        JsonSerializer.Serialize(destination, value, _contract.Options.GetTypeInfo<T>());

    public T Deserialize<T>(Stream source) => (T)_contract.Read(source, typeof(T))!;

    /// <summary>Writes the public members alone, since caches differ between nodes. Null if that fails.</summary>
    public byte[]? TryWritePublic(object? value)
    {
        try
        {
            return JsonSerializer.SerializeToUtf8Bytes(value, Shapes.Options.GetTypeInfo(_type));
        }
        catch (Exception exception) when (exception is not OutOfMemoryException)
        {
            return null;
        }
    }

    /// <summary>Serializes a timer's command; if possible as release 0.3.0 does, since digests include it.</summary>
    /// <param name="command">The command.</param>
    /// <param name="plain">Serializes with the program's own options.</param>
    /// <param name="loss">The loss for which release 0.4.0 would refuse the command; null if there is none.</param>
    public byte[] WriteTimer<T>(T command, IRaftSerializer plain, out string? loss)
    {
        byte[]? bytes = null;
        try
        {
            bytes = plain.ToBytes(command);
        }
        catch (Exception exception) when (
            exception is ArgumentException or InvalidOperationException or NotSupportedException)
        {
            // The extended contract may do better.
        }

        if (bytes is null || FindLoss(command, bytes, plain) is not null)
            bytes = this.ToBytes(command);

        loss = FindLoss(command, bytes, this);
        return bytes;
    }

    private string? FindLoss<T>(T value, byte[] bytes, IRaftSerializer reader)
    {
        try
        {
            // toleratesForms: it is no loss if a member of type object comes back as raw JSON, or a set that has lost
            // its comparer comes back in another order.
            return new ValueComparison(Shapes, toleratesForms: true, _contract)
                .FindDifference(value, reader.FromBytes<T>(bytes), _type);
        }
        catch (Exception exception)
        {
            return $"{_type.DisplayName()} cannot be read back: {exception.GetBaseException().Message}";
        }
    }

    private static JsonSerializerOptions Extend(JsonSerializerOptions json, bool includesFields)
    {
        JsonSerializerOptions options = new(json)
        {
            IncludeFields = includesFields,
            NumberHandling = json.NumberHandling | JsonNumberHandling.AllowNamedFloatingPointLiterals,

            // A source generator does not know the types of private fields.
            TypeInfoResolver =
                JsonTypeInfoResolver.Combine(json.TypeInfoResolver, BuiltInJson.Fallback.TypeInfoResolver),
        };
        options.MakeReadOnly();
        return options;
    }
}
