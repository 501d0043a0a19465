using System.Buffers.Binary;
using System.Collections.Concurrent;
using System.Reflection.Metadata;
using System.Runtime.CompilerServices;
using System.Runtime.Serialization;
using Microsoft.Extensions.Logging;
using Raft.Storage.Serialization;
using Raft.Storage.Store;

[assembly: MetadataUpdateHandler(typeof(ValueCodecs.HotReload))]

namespace Raft.Storage.Store;

/// <summary>The formats of a store's values, results and requests, one for each type. Thread-safe.</summary>
internal sealed class ValueCodecs
{
    private static readonly ConditionalWeakTable<ValueCodecs, object?> Instances = [];

    private readonly IRaftSerializer _serializer;
    private readonly Func<ILogger> _logger;
    private readonly ConcurrentDictionary<Type, object> _ofTables = new();
    private readonly ConcurrentDictionary<Type, object> _ofResults = new();
    private readonly ConcurrentDictionary<Type, ShapeCatalog> _ofRequests = new();

    public ValueCodecs(IRaftSerializer serializer, Func<ILogger> logger)
    {
        _serializer = serializer;
        _logger = logger;
        Instances.Add(this, null);
    }

    public bool AreJson => _serializer is JsonRaftSerializer;

    /// <summary>The format of a table with values of this type.</summary>
    /// <exception cref="ArgumentException">The JSON options have no metadata for the type.</exception>
    public ValueCodec<T> OfTable<T>() =>
        (ValueCodec<T>)_ofTables.GetOrAdd(typeof(T), static (_, self) => self.CreateChecked<T>(), this);

    /// <summary>The type needs no metadata, because the program creates such results, so trimming keeps it.</summary>
    public ValueCodec<T> OfResult<T>() =>
        (ValueCodec<T>)_ofResults.GetOrAdd(typeof(T), static (_, self) => self.Create<T>(), this);

    /// <exception cref="SerializationException">This build cannot read the row, which the message names.</exception>
    public static T Decode<T>(ValueCodec<T> codec, string table, string key, byte[] value)
    {
        try
        {
            return codec.Decode(value);
        }
        catch (Exception exception) when (exception is not OutOfMemoryException)
        {
            throw new SerializationException(
                $"The value of the key '{key}' in the table '{table}' cannot be read. {exception.Message}", exception);
        }
    }

    /// <summary>Hashes the fields of a request, also with a custom serializer, which need not know its type.</summary>
    /// <inheritdoc cref="RequestHash.Of" path="/exception"/>
    public OnceRequest Identify(string id, object? request)
    {
        if (request is null)
            return new OnceRequest(id, new byte[RequestHash.Size], HashInUtc: null);

        ShapeCatalog catalog =
            _ofRequests.GetOrAdd(request.GetType(), static (type, self) => self.Describe(type), this);
        RequestHash asWritten = new(catalog);
        byte[] hash = ToBytes(asWritten.Of(request));
        UInt128? inUtc =
            asWritten.HasLocalTime ? new RequestHash(catalog) { ConvertsLocalTimes = true }.Of(request) : null;
        return new OnceRequest(id, hash, inUtc is { } converted ? ToBytes(converted) : null);

        static byte[] ToBytes(UInt128 hash)
        {
            byte[] bytes = new byte[RequestHash.Size];
            BinaryPrimitives.WriteUInt128LittleEndian(bytes, hash);
            return bytes;
        }
    }

    private ValueCodec<T> CreateChecked<T>()
    {
        if (BuiltInJson.Default.GetTypeInfo(typeof(T)) is null)
            (_serializer as JsonRaftSerializer)?.EnsureKnown(typeof(T));

        return Create<T>();
    }

    private ValueCodec<T> Create<T>() => new(_serializer, typeof(RaftDictionary<T>), _logger, ImagePurpose.Row);

    private ShapeCatalog Describe(Type type) =>
        new StateTypes(_serializer, type, owner: type, _logger).Json.Describe(type, owner: type, ImagePurpose.Value);

    /// <summary>A hot reload can add a field to any class, which the formats from before it would not store.</summary>
    internal static class HotReload
    {
        /// <summary>Called by name, once reflection shows the changes.</summary>
        public static void UpdateApplication(Type[]? _)
        {
            foreach ((ValueCodecs codecs, object? _) in Instances)
            {
                codecs._ofTables.Clear();
                codecs._ofResults.Clear();
                codecs._ofRequests.Clear();
            }
        }
    }
}
