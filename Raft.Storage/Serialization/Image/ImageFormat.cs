using System.Buffers;
using System.Collections.Concurrent;
using System.Reflection;
using System.Runtime.Serialization;
using System.Text.Json;
using Microsoft.Extensions.Logging;
using Microsoft.Extensions.Logging.Abstractions;

namespace Raft.Storage.Serialization;

/// <summary>
/// Serializes the values of one type as images, which are exact copies of their object graphs in JSON. Thread-safe.
/// </summary>
/// <remarks>
/// <para>
/// An image is a JSON array of the root and of the objects that were too deep to be written in place. It is its own
/// schema: an object lists its fields by name, and a reader refuses a name, a type or a value that does not fit.
/// A collection is an array of its elements or pairs. Where more must be said, the value is in a JSON object:
/// </para>
/// <list type="table">
/// <item><term>$type</term><description>The runtime type, unless the declared one implies it.</description></item>
/// <item><term>$id, $ref</term><description>An object that is shared, and a reference to it.</description></item>
/// <item><term>$static</term><description>The field that holds the instance.</description></item>
/// <item><term>$code</term><description>Where the program creates this code.</description></item>
/// <item><term>$comparer, $layout</term><description>A collection's comparer, and bounds or slots.</description></item>
/// <item><term>$value</term><description>The value itself, unless it consists of fields.</description></item>
/// <item><term>$json</term><description>A third-party class, as System.Text.Json writes it.</description></item>
/// <item><term>$notes</term><description>In a last element: hints for a build with other types.</description></item>
/// </list>
/// <para>
/// For example, a root whose fields A and B refer to one object is [{"A":{"$id":1,"X":7},"B":{"$ref":1}}].
/// </para>
/// <para>
/// If an image does not fit this build's types, it is adapted to them and read again.
/// </para>
/// <para>
/// The format is frozen: it gains no further shapes, and infers nothing more about a program. A case that it does not
/// cover is a limit in docs/library/serialization.md, and needs a converter or an <see cref="IRaftSerializer"/>.
/// </para>
/// </remarks>
internal sealed class ImageFormat
{
    /// <summary>Precedes the image of a command, a result or a value. JSON cannot begin with this byte.</summary>
    public const byte Marker = 5;

    public static readonly JsonEncodedText Type = JsonEncodedText.Encode("$type");
    public static readonly JsonEncodedText Id = JsonEncodedText.Encode("$id");
    public static readonly JsonEncodedText Reference = JsonEncodedText.Encode("$ref");
    public static readonly JsonEncodedText Static = JsonEncodedText.Encode("$static");
    public static readonly JsonEncodedText Code = JsonEncodedText.Encode("$code");
    public static readonly JsonEncodedText Comparer = JsonEncodedText.Encode("$comparer");
    public static readonly JsonEncodedText Layout = JsonEncodedText.Encode("$layout");
    public static readonly JsonEncodedText Value = JsonEncodedText.Encode("$value");

    // Only in images that stay in memory: the index of an object that is handed to the reader in a list.
    public static readonly JsonEncodedText Passed = JsonEncodedText.Encode("$passed");

    public static readonly JsonEncodedText Json = JsonEncodedText.Encode("$json");
    public static readonly JsonEncodedText Notes = JsonEncodedText.Encode("$notes");
    public static readonly JsonDocumentOptions AnyDepth = new() { MaxDepth = JsonCursor.MaxDepth };

    private const int MaxReusedBytes = 64 * 1024;
    private const int MaxCheckedShapes = 4096;

    private readonly Func<ILogger> _logger;
    private readonly FlatReader _flat; // a fast path for objects that hold only scalars and byte arrays
    private readonly ConcurrentDictionary<string, bool> _warned = new();
    private readonly Dictionary<string, object> _initialCode = [];
    private readonly ConcurrentBag<BufferedWriter> _idleWriters = [];

    public ImageFormat(ShapeCatalog catalog, Type root, Func<ILogger> logger)
    {
        (Catalog, _logger) = (catalog, logger);
        Root = new Place(catalog, root, "");
        _flat = new FlatReader(catalog, Root);
    }

    public ShapeCatalog Catalog { get; }

    public Place Root { get; }

    /// <summary>Whether the hash tables that are read get a <see cref="StableComparer"/>.</summary>
    public bool GivesStableOrder { get; init; }

    public StaticContents Statics => field ??= new StaticContents(this);

    public RenameCheck Renames => field ??= new RenameCheck(this);

    /// <summary>
    /// Records the code, such as lambda comparers, in the state machine's initial state. Every node has that state, so
    /// an image can store such code as the name of its member there. Call this before writing or reading any image.
    /// </summary>
    public void LearnInitialState(object? initial)
    {
        try
        {
            using Utf8JsonWriter discarded = new(Stream.Null, ImageWriter.Options);
            new ImageWriter(this) { InitialCode = _initialCode }
                .WriteFirstPass(discarded, initial, Root, isDryRun: true);
        }
        catch (Exception exception) when (exception is not OutOfMemoryException)
        {
            // The same failure is reported later, when the state is written.
        }
    }

    /// <summary>Describes a member whose declared type can never be stored; null if there is none.</summary>
    public string? FindFault()
    {
        HashSet<Shape> seen = [];
        Queue<(Place Place, string Path)> open = new([(Root, Root.Type.DisplayName())]);
        while (open.TryDequeue(out (Place Place, string Path) next) && seen.Count < MaxCheckedShapes)
        {
            // A member of a refused type can still hold a subclass if the type is abstract, or a static instance.
            if (next.Place.Shape is RefusedShape { Type.IsAbstract: false, Statics: null } refused)
                return $"{next.Path}: {refused.Refusal.Message}";

            bool isNewShape = seen.Add(next.Place.Shape);
            foreach (Place part in isNewShape ? next.Place.Shape.Places : [])
                open.Enqueue((part, next.Path + part.Name));
        }

        return null;
    }

    /// <summary>Returns the header, followed by the image.</summary>
    /// <exception cref="SerializationException">The value cannot be stored exactly.</exception>
    public byte[] ToBytes(object? value, ReadOnlySpan<byte> header = default)
    {
        BufferedWriter buffered =
            _idleWriters.TryTake(out BufferedWriter? idle) ? idle : new BufferedWriter(new ImageWriter(this));
        byte[] bytes = [.. header, .. buffered.Write(value, Root)];
        bool needsReadBack = buffered.Writer.NeedsReadBack;
        if (bytes.Length < MaxReusedBytes && !buffered.Writer.HasSharedObjects)
            _idleWriters.Add(buffered);

        // Reading may fail in the program's constructors, callbacks or converters. Find out before the image is stored.
        if (needsReadBack)
            ReadAsItIs(bytes.AsSpan(header.Length), Root);

        return bytes;
    }

    /// <summary>Streams the image. A value that is refused writes nothing.</summary>
    /// <exception cref="SerializationException">The value cannot be stored exactly.</exception>
    public void Write(Stream destination, object? value) => Write(destination, value, new ImageWriter(this));

    /// <summary>
    /// Streams the image. If reading it would run a constructor that no restore has run yet, the image is first read
    /// back as a test.
    /// </summary>
    /// <exception cref="SerializationException">The value cannot be stored exactly.</exception>
    public void WriteRestorable(Stream destination, object? value) =>
        Write(destination, value, new ImageWriter(this), triesConstructors: true);

    /// <summary>
    /// Writes a value to memory as a test, and throws if it cannot be stored. If reading it would run a constructor,
    /// callback or converter of the program, it is also read back.
    /// </summary>
    /// <returns>False if the image would exceed the limit, which ends the check.</returns>
    /// <exception cref="SerializationException">The value cannot be stored exactly.</exception>
    public bool TryOut(object? value, long limit)
    {
        BufferedWriter buffered = new(new ImageWriter(this) { Limit = limit });
        try
        {
            ReadOnlySpan<byte> image = buffered.Write(value, Root);
            if (buffered.Writer.NeedsReadBack)
                ReadAsItIs(image, Root);

            return true;
        }
        catch (SerializationException) when (buffered.Writer.HasExceededLimit)
        {
            return false;
        }
    }

    /// <exception cref="SerializationException">This build has no place for a part of the data.</exception>
    public object? Read(ReadOnlySpan<byte> image) => _flat.TryRead(image) ?? Read(image, Root);

    /// <inheritdoc cref="Read(ReadOnlySpan{byte})"/>
    public object? Read(ReadOnlySpan<byte> image, Place root)
    {
        try
        {
            return ReadAsItIs(image, root);
        }
        catch (SerializationException refusal)
        {
            return ReadAdapted(new MemoryStream(image.ToArray()), root, refusal);
        }
    }

    /// <param name="image">The source.</param>
    /// <param name="absent">If set, gets the fields that the image lacks (<see cref="ImageReader.Absent"/>).</param>
    /// <exception cref="SerializationException">This build has no place for a part of the data.</exception>
    public object? Read(Stream image, HashSet<FieldInfo>? absent = null)
    {
        long start = image.Position;
        try
        {
            return ReadAsItIs(image, new ImageReader(this) { Absent = absent }, Root);
        }
        catch (SerializationException refusal) when (image.Length < Array.MaxLength)
        {
            image.Position = start;
            absent?.Clear();
            return ReadAdapted(image, Root, refusal, absent);
        }
    }

    /// <summary>Returns an equal value that shares nothing mutable with the given one.</summary>
    public object? Copy(object value, Func<object, Type, object>? detachOpaque = null) =>
        Copy(value, Root, detachOpaque, out _);

    /// <summary>Returns an equal value that shares nothing mutable with the given one.</summary>
    /// <param name="value">The original.</param>
    /// <param name="root">Its declared type.</param>
    /// <param name="detachOpaque">See <see cref="ImageWriter"/>. Without it, the copy shares such values.</param>
    /// <param name="size">The bytes of the image, as a measure of the work.</param>
    public object? Copy(object value, Place root, Func<object, Type, object>? detachOpaque, out int size)
    {
        size = 0;
        if (Catalog.Of(value.GetType()).IsDeeplyImmutable)
            return value;

        BufferedWriter buffered = new(new ImageWriter(this, detachOpaque) { Passed = [] });
        ReadOnlySpan<byte> image = buffered.Write(value, root);
        size = image.Length;
        JsonCursor json = new(image);
        return buffered.Writer.HasMutableObjects
            ? RunReader(ref json, new ImageReader(this, buffered.Writer.Passed), root) : value;
    }

    /// <summary>Logs a text once. Returns false if there is no node to log to yet, as for the initial state.</summary>
    public bool Warn(string text)
    {
        ILogger logger = _logger();
        if (logger is not NullLogger && !_warned.ContainsKey(text) && _warned.TryAdd(text, true))
            logger.LogWarning("{Warning}", text);

        return logger is not NullLogger;
    }

    // Returns the member of the initial state that holds equivalent code; null if there is none.
    public string? FindInitialCode(object code) => CodeValues.KeyOf(code, Catalog) is { } key
        ? _initialCode.FirstOrDefault(known => CodeValues.KeyOf(known.Value, Catalog)?.SequenceEqual(key) == true).Key
        : null;

    public object InitialCode(string member) => _initialCode.GetValueOrDefault(member)
        ?? throw new SerializationException(
            $"The data uses the comparer that the initial state had at {member}. Keep that class and member.");

    /// <exception cref="SerializationException">The value cannot be stored exactly.</exception>
    public static byte[] ToBytes(ImageWriter writer, object value, Place root) =>
        new BufferedWriter(writer).Write(value, root).ToArray();

    private static object? ReadAsItIs(Stream image, ImageReader reader, Place root)
    {
        JsonCursor json = new(image);
        return RunReader(ref json, reader, root);
    }

    private static object? RunReader(ref JsonCursor json, ImageReader reader, Place root)
    {
        try
        {
            return reader.ReadAll(ref json, root);
        }
        catch (Exception exception) when (exception is not (OutOfMemoryException or IOException or StorageException))
        {
            throw reader.Path.Describe(root.Type, exception, AdviceFor(exception, reader));
        }
    }

    private static string AdviceFor(Exception exception, ImageReader reader) =>
        !reader.IsAdapted || exception is SerializationException
            ? ""
            : " If the member's type has changed, change it back, or give the member a [JsonConverter] that "
                + "also reads the earlier form.";

    private object? ReadAsItIs(ReadOnlySpan<byte> image, Place root)
    {
        JsonCursor json = new(image);
        object? value = RunReader(ref json, new ImageReader(this), root);
        if (root == Root)
            _flat.Learn(image); // so that later images of this type can take the fast path

        return value;
    }

    private object? ReadAdapted(
        Stream image, Place root, SerializationException refusal, HashSet<FieldInfo>? absent = null)
    {
        using ChunkStream adapted = new();
        ImageAdapter adapter;
        try
        {
            using JsonDocument stored = JsonDocument.Parse(image, AnyDepth);

            // One level of objects takes up to three levels of JSON: a wrapper, its array, and a pair.
            using Utf8JsonWriter json = new(adapted, ImageWriter.Options with { MaxDepth = 3 * ImageWriter.MaxDepth });
            adapter = new ImageAdapter(Catalog, stored.RootElement, json, Warn);
            adapter.WriteAll(root);
        }
        catch (Exception exception) when (exception is not (OutOfMemoryException or IOException or StorageException))
        {
            throw new SerializationException(refusal.Message, exception);
        }

        if (adapter.Loss is { } loss)
            throw new SerializationException(loss, refusal);

        adapted.Position = 0;
        return ReadAsItIs(adapted, new ImageReader(this, adapter.Passed) { IsAdapted = true, Absent = absent }, root);
    }

    private void Write(Stream destination, object? value, ImageWriter writer, bool triesConstructors = false)
    {
        // An image that must be read back as a test goes here first. For any other, this stream stays empty.
        using ChunkStream trial = new();
        try
        {
            // The first pass discards its output. It finds the shared objects, which the second pass writes with ids.
            using Utf8JsonWriter json = new(Stream.Null, ImageWriter.Options);
            writer.WriteFirstPass(json, value, Root, isDryRun: true);
            json.Reset(triesConstructors && writer.HasUntriedConstructor ? trial : destination);
            writer.WriteSecondPass(json, value, Root);
        }
        catch (Exception exception) when (
            exception is not (OutOfMemoryException or IOException or StorageException or OperationCanceledException))
        {
            throw writer.Path.Describe(Root.Type, exception);
        }

        if (trial.Length > 0)
        {
            trial.Position = 0;
            ReadAsItIs(trial, new ImageReader(this), Root);
            trial.Position = 0;
            trial.CopyTo(destination);
        }
    }

    /// <summary>Writes images to memory. It is not used again after a failure.</summary>
    private sealed class BufferedWriter(ImageWriter writer)
    {
        private readonly ArrayBufferWriter<byte> _bytes = new();

        public ImageWriter Writer => writer;

        private Utf8JsonWriter Output => field ??= new Utf8JsonWriter(_bytes, ImageWriter.Options);

        /// <summary>The bytes are valid until the next call.</summary>
        public ReadOnlySpan<byte> Write(object? value, Place root)
        {
            try
            {
                // The output of the first pass is the image, unless it has found shared objects, which need ids.
                writer.WriteFirstPass(Restart(), value, root);
                if (writer.HasSharedObjects)
                    writer.WriteSecondPass(Restart(), value, root);

                return _bytes.WrittenSpan;
            }
            catch (Exception exception) when (exception is not OutOfMemoryException)
            {
                throw writer.Path.Describe(root.Type, exception);
            }
        }

        private Utf8JsonWriter Restart()
        {
            _bytes.ResetWrittenCount();
            Output.Reset();
            return Output;
        }
    }
}
