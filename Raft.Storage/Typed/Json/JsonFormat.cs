using System.Collections.Concurrent;
using System.Runtime.CompilerServices;
using System.Runtime.Serialization;
using System.Text.Json;
using System.Text.Json.Serialization;
using System.Text.Json.Serialization.Metadata;
using Microsoft.Extensions.Logging;

namespace Raft.Storage.Typed;

/// <summary>Serializes one type with the extended <see cref="JsonContract"/>, and compares its values.</summary>
internal sealed class JsonFormat : IRaftSerializer
{
    private readonly Type _type;
    private readonly JsonContract _contract;
    private readonly ConcurrentDictionary<(Type, string?, string), bool> _warned = new();

    /// <param name="json">The program's options.</param>
    /// <param name="type">The type of the state, command, result or value.</param>
    /// <param name="initial">The initial state, whose comparers a restored state gets.</param>
    /// <param name="isNative">Whether to do only what Native AOT allows, even if this process could do more.</param>
    public JsonFormat(JsonSerializerOptions json, Type type, object? initial = null, bool isNative = false)
    {
        _type = type;
        JsonSerializerOptions options = Extend(json, includesFields: true);
        try
        {
            options.TryGetTypeInfo(type, out _);
        }
        catch (Exception exception) when (exception is InvalidOperationException or NotSupportedException)
        {
            // For example, a field has the JSON name of a property. Public fields are then stored like private ones.
            options = Extend(json, json.IncludeFields);
        }

        // PublishAot also clears IsDynamicCodeSupported during development, so the first run shows what would be lost.
        Shapes = new TypeShapes(type, options, json.IncludeFields, RuntimeFeature.IsDynamicCodeSupported && !isNative);
        _contract = new JsonContract(Shapes, initial);
    }

    public TypeShapes Shapes { get; }

    public void Serialize<T>(Stream destination, T value) =>
        JsonSerializer.Serialize(destination, value, (JsonTypeInfo<T>)_contract.Options.GetTypeInfo(typeof(T)));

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

    /// <inheritdoc cref="ValueComparison.FindDifference"/>
    /// <remarks>The logger gets one warning for each member whose difference is tolerated.</remarks>
    public string? FindDifference(object? value, object? copy, ValueAspects aspects, ILogger? logger = null)
    {
        ValueComparison comparison = new(Shapes, aspects, _contract);
        string? difference = comparison.FindDifference(value, copy, _type);
        if (difference is not null || comparison.Warnings is null || logger?.IsEnabled(LogLevel.Warning) != true)
            return difference;

        foreach ((Type owner, string? member, string text) in comparison.Warnings)
        {
            if (_warned.TryAdd((owner, member, text), true))
                logger.LogWarning("{Member}{Advice}", owner.DisplayName() + (member is null ? "" : $".{member}"), text);
        }

        return null;
    }

    /// <summary>Returns an equal value that shares nothing mutable with the given one.</summary>
    /// <exception cref="SerializationException">The copy would differ.</exception>
    public object Copy(object value)
    {
        if (Shapes.IsImmutable(value.GetType()))
            return value;

        // The copy stays in this process, so a derived type needs no name in the JSON.
        Type type = Shapes.Of(value.GetType()).Fault is null ? value.GetType() : _type;
        using MemoryStream json = new(JsonSerializer.SerializeToUtf8Bytes(value, _contract.Options.GetTypeInfo(type)));
        object copy = _contract.Read(json, type)!;
        if (CollectionAccess.KindOf(value) is { } kind)
            copy = CollectionAccess.Convert((System.Collections.IEnumerable)copy, kind);

        return FindDifference(value, copy, ValueAspects.Value | ValueAspects.OmittedFields) is { } difference
            ? throw new SerializationException(difference) : copy;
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
