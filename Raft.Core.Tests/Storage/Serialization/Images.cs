using System.Text.Json;
using Microsoft.Extensions.Logging;
using Microsoft.Extensions.Logging.Abstractions;
using Raft.Storage.Serialization;

namespace Raft.Core.Tests.Storage.Serialization;

/// <summary>Writes and reads images without a state machine. Each call has a new format.</summary>
internal static class Images
{
    public static ImageFormat Of(
        Type type, ImagePurpose purpose = ImagePurpose.State, JsonSerializerOptions? json = null,
        ILogger? log = null) =>
        new(new JsonRaftSerializer(json ?? JsonSerializerOptions.Default).Describe(type, typeof(Images), purpose), type,
            () => log ?? NullLogger.Instance);

    public static MemoryStream Write(object? value, Type type)
    {
        MemoryStream image = new();
        Of(type).Write(image, value);
        image.Position = 0;
        return image;
    }

    /// <summary>What a build with another type reads from a value's snapshot.</summary>
    public static TNew Reread<TOld, TNew>(TOld value) => (TNew)Of(typeof(TNew)).Read(Write(value, typeof(TOld)))!;

    public static T Restore<T>(T value) => Reread<T, T>(value);
}
